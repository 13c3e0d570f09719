// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package autojoin

import (
	"context"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/ecs"
	"github.com/aws/aws-sdk-go-v2/service/sts"
)

// An endpointResolver returns the URL of one service, as the SDK selects it from the region, its variables and its files.
type endpointResolver func(context.Context, aws.Config) (string, error)

func ecsEndpoint(ctx context.Context, cfg aws.Config) (string, error) {
	o := ecs.NewFromConfig(cfg).Options()
	found, err := o.EndpointResolverV2.ResolveEndpoint(ctx, ecs.EndpointParameters{
		Region:       &o.Region,
		Endpoint:     o.BaseEndpoint,
		UseFIPS:      new(o.EndpointOptions.UseFIPSEndpoint == aws.FIPSEndpointStateEnabled),
		UseDualStack: new(o.EndpointOptions.UseDualStackEndpoint == aws.DualStackEndpointStateEnabled),
	})
	return found.URI.String(), err
}

// ec2Endpoint uses the rules of STS, which the SDK's credentials already link. Those of EC2 differ only in the name of
// the service, but their package takes two minutes of CPU time to compile for each platform.
func ec2Endpoint(ctx context.Context, cfg aws.Config) (string, error) {
	custom, err := configuredEndpoint(ctx, cfg, "EC2")
	if err != nil {
		return "", err
	}
	o := sts.NewFromConfig(cfg).Options()
	found, err := o.EndpointResolverV2.ResolveEndpoint(ctx, sts.EndpointParameters{
		Region:       &o.Region,
		Endpoint:     custom,
		UseFIPS:      new(o.EndpointOptions.UseFIPSEndpoint == aws.FIPSEndpointStateEnabled),
		UseDualStack: new(o.EndpointOptions.UseDualStackEndpoint == aws.DualStackEndpointStateEnabled),
	})
	if custom == nil {
		found.URI.Host = strings.Replace(found.URI.Host, "sts", "ec2", 1)
	}
	return found.URI.String(), err
}

// serviceEndpoints is implemented by the SDK's variables and by its files.
type serviceEndpoints interface {
	GetServiceBaseEndpoint(ctx context.Context, service string) (_ string, found bool, _ error)
}

// configuredEndpoint returns the URL that the SDK's settings have for a service or for all, or nil. Either variable takes
// precedence over the files.
func configuredEndpoint(ctx context.Context, cfg aws.Config, service string) (*string, error) {
	ignore, _, err := config.GetIgnoreConfiguredEndpoints(ctx, cfg.ConfigSources)
	if ignore || err != nil {
		return nil, err
	}
	for _, source := range cfg.ConfigSources {
		endpoints, ok := source.(serviceEndpoints)
		if !ok {
			continue
		}
		address, found, err := endpoints.GetServiceBaseEndpoint(ctx, service)
		if found || err != nil {
			return &address, err
		}
		if variables, ok := source.(config.EnvConfig); ok && variables.BaseEndpoint != "" {
			break
		}
	}
	return cfg.BaseEndpoint, nil
}
