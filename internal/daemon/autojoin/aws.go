// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package autojoin

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/arn"
	signer "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/joinentry"
)

// taskMetadata is the variable in which ECS gives a container the address of its task's metadata.
const taskMetadata = "ECS_CONTAINER_METADATA_URI_V4"

// hopLimit explains why the metadata service can be unreachable on an instance that has it.
const hopLimit = "From a container, the instance's metadata is reachable only if its hop limit (HttpPutResponseHopLimit) is at least 2"

func newAWSQuery(s *joinentry.AWS) query {
	account := &awsAccount{region: s.Region, endpoint: s.Endpoint, resolve: ec2Endpoint}
	if s.AccessKeyID != "" && s.SecretAccessKey != "" {
		account.credentials = credentials.NewStaticCredentialsProvider(s.AccessKeyID, s.SecretAccessKey, s.SessionToken)
	}
	if s.ECS {
		account.resolve = ecsEndpoint
		return &ecsQuery{account: account, tag: s.Tag, cluster: s.ECSCluster, family: s.ECSFamily}
	}
	return &ec2Query{account: account, tag: s.Tag, kind: s.AddressKind}
}

// An awsAccount sends signed requests to one service. The SDK finds the credentials and the endpoint, and signs. The four
// calls are made here, because its client for EC2 has more source code than this whole project.
type awsAccount struct {
	region      string                  // empty until it is known
	credentials aws.CredentialsProvider // nil until it is known
	endpoint    string                  // empty until it is known
	resolve     endpointResolver
}

// prepare finds the region, the endpoint and the source of credentials, unless they are known.
func (a *awsAccount) prepare(ctx context.Context, client *http.Client) error {
	if a.region == "" {
		region, err := ownRegion(ctx, client)
		if err != nil {
			return fmt.Errorf("cannot read the region of this machine: %w. Set region. %s", err, hopLimit)
		}
		if !joinentry.IsAWSRegion(region) {
			return errors.New("the metadata of this machine names no region. Set region")
		}
		a.region = region
	}
	if a.credentials != nil && a.endpoint != "" {
		return nil
	}
	cfg, err := config.LoadDefaultConfig(ctx, config.WithRegion(a.region))
	if err != nil {
		return fmt.Errorf("cannot read the configuration for AWS: %w", err)
	}
	if a.endpoint == "" {
		endpoint, err := a.resolve(ctx, cfg)
		if err != nil {
			return fmt.Errorf("cannot select an endpoint of AWS: %w. Correct the SDK's settings, or set endpoint", err)
		}
		a.endpoint = endpoint
	}
	if a.credentials == nil {
		a.credentials = cfg.Credentials // which caches them until they expire
	}
	return nil
}

// ownRegion returns the region of the ECS task or the instance that this process runs in.
func ownRegion(ctx context.Context, client *http.Client) (string, error) {
	address := os.Getenv(taskMetadata)
	if address == "" {
		out, err := imds.New(imds.Options{}).GetRegion(ctx, nil)
		if err != nil {
			return "", err
		}
		return out.Region, nil
	}
	text, err := get(ctx, client, address+"/task", http.Header{})
	if err != nil {
		return "", err
	}
	var task struct{ TaskARN string }
	if err := json.Unmarshal(text, &task); err != nil {
		return "", err
	}
	name, err := arn.Parse(task.TaskARN)
	return name.Region, err
}

// post sends a signed request to a service. permission is what IAM calls the operation.
func (a *awsAccount) post(ctx context.Context, client *http.Client, permission string, header http.Header, body []byte) ([]byte, error) {
	asking, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if err := a.prepare(asking, client); err != nil {
		return nil, err
	}
	keys, err := a.credentials.Retrieve(asking)
	if _, ok := errors.AsType[*processcreds.ProviderError](err); ok { // it quotes the output of the process
		err = errors.New("credential_process failed, or its output is invalid")
	}
	if err != nil {
		return nil, fmt.Errorf("cannot find credentials for AWS: %w. Attach a role with %s, or set access_key_id and secret_access_key. %s", err, permission, hopLimit)
	}
	service, _, _ := strings.Cut(permission, ":")
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, a.endpoint, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Header = header
	digest := sha256.Sum256(body)
	err = signer.NewSigner().SignHTTP(ctx, keys, r, hex.EncodeToString(digest[:]), service, a.region, time.Now())
	if err != nil {
		return nil, err
	}
	text, err := send(client, r)
	if e, ok := errors.AsType[*statusError](err); ok && (e.reason == "UnauthorizedOperation" || strings.HasSuffix(e.reason, "AccessDeniedException")) {
		return nil, fmt.Errorf("%w. The role or user needs %s", err, permission)
	}
	return text, err
}
