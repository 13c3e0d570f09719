// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package joinentry

import (
	"errors"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

// AWS selects the EC2 instances or the ECS tasks with a tag. Only Tag is required.
type AWS struct {
	Tag              Tag
	Region, Endpoint string
	AddressKind      AddressKind
	// ECS selects tasks instead of instances.
	ECS                   bool
	ECSCluster, ECSFamily string

	AccessKeyID, SecretAccessKey, SessionToken string
}

// An AddressKind is the option addr_type: the address of an instance that nodes connect to.
type AddressKind string

// The kinds of addresses.
const (
	PrivateV4 AddressKind = "private_v4"
	PublicV4  AddressKind = "public_v4"
	PublicV6  AddressKind = "public_v6"
)

var regionName = lazyregexp.New(`^[a-z0-9-]{1,63}$`)

// IsAWSRegion reports whether name has the form of a region. It is strict because a region becomes part of a host name.
func IsAWSRegion(name string) bool { return regionName.MatchString(name) }

func parseAWS(values map[string]string) (Selector, error) {
	value, hasValue := values["tag_value"]
	s := &AWS{
		Tag:             Tag{Key: values["tag_key"], Value: value},
		Region:          values["region"],
		Endpoint:        values["endpoint"],
		AddressKind:     AddressKind(values["addr_type"]),
		ECS:             values["service"] == "ecs",
		ECSCluster:      values["ecs_cluster"],
		ECSFamily:       values["ecs_family"],
		AccessKeyID:     values["access_key_id"],
		SecretAccessKey: values["secret_access_key"],
		SessionToken:    values["session_token"],
	}
	if s.Tag.Key == "" || !hasValue {
		return Selector{}, errors.New("it selects no machine: specify tag_key and tag_value")
	}
	if s.Region != "" && !IsAWSRegion(s.Region) {
		return Selector{}, errors.New("region is not a name such as us-east-1")
	}
	return Selector{AWS: s}, nil
}
