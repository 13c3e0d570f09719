// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api

import "time"

// ACLLink refers to a policy or a role by ID or by name.
type ACLLink struct {
	ID   string
	Name string
}

// ACLServiceIdentity grants the permissions that a service needs to register itself and discover other services.
type ACLServiceIdentity struct {
	ServiceName string
	Datacenters []string `json:",omitempty"`
}

// ACLNodeIdentity grants the permissions that a node needs to register itself.
type ACLNodeIdentity struct {
	NodeName   string
	Datacenter string
}

// ACLToken grants its bearer the permissions of its policies, roles and identities.
type ACLToken struct {
	AccessorID string // public identifier
	// SecretID is the credential that a client sends. It is returned only when the token is created, because the
	// cluster stores only a hash.
	SecretID          string
	Description       string
	Policies          []ACLLink            `json:",omitempty"`
	Roles             []ACLLink            `json:",omitempty"`
	ServiceIdentities []ACLServiceIdentity `json:",omitempty"`
	NodeIdentities    []ACLNodeIdentity    `json:",omitempty"`
	Local             bool
	// AuthMethod is the auth method of a token that was created by a login.
	AuthMethod string `json:",omitempty"`
	// ExpirationTTL is the lifetime of a new token. ExpirationTime is the time at which the token expires.
	ExpirationTTL  string     `json:",omitempty"`
	ExpirationTime *time.Time `json:",omitempty"`
	CreateTime     time.Time  `json:",omitzero"`
	Hash           string     `json:",omitempty"`
	CreateIndex    uint64
	ModifyIndex    uint64
}

// ACLPolicy is a named set of rules.
type ACLPolicy struct {
	ID          string
	Name        string
	Description string
	Rules       string   `json:",omitempty"`
	Datacenters []string `json:",omitempty"`
	Hash        string   `json:",omitempty"`
	CreateIndex uint64
	ModifyIndex uint64
}

// ACLRole is a named set of policies and identities.
type ACLRole struct {
	ID                string
	Name              string
	Description       string
	Policies          []ACLLink            `json:",omitempty"`
	ServiceIdentities []ACLServiceIdentity `json:",omitempty"`
	NodeIdentities    []ACLNodeIdentity    `json:",omitempty"`
	Hash              string               `json:",omitempty"`
	CreateIndex       uint64
	ModifyIndex       uint64
}
