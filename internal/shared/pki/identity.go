// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package pki

import (
	"crypto/x509"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/nodename"
)

// Role is the purpose of a certificate.
type Role string

// The roles.
const (
	Authority Role = "ca"
	Node      Role = "node"
	Client    Role = "client"
)

// Identity identifies the holder of a certificate. The name of an Authority is empty.
type Identity struct {
	Cluster string
	Role    Role
	Name    string
}

const (
	scheme = "holdfast://"
	// domain is the suffix of the DNS names of nodes. It is not a public top-level domain.
	domain = "holdfast"
)

var (
	clusterRE = lazyregexp.New(`^[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}$`)
	nameRE    = lazyregexp.New(`^[a-zA-Z0-9]([a-zA-Z0-9-]{0,61}[a-zA-Z0-9])?$`)
)

// String returns the identity's URI.
func (id Identity) String() string {
	if id.Role == Authority {
		return scheme + id.Cluster + "/" + string(id.Role)
	}
	return scheme + id.Cluster + "/" + string(id.Role) + "/" + id.Name
}

// ParseIdentity parses a URI. It accepts only the exact format that String returns.
func ParseIdentity(s string) (Identity, error) {
	rest, ok := strings.CutPrefix(s, scheme)
	parts := strings.Split(rest, "/")
	if !ok || len(parts) < 2 {
		return Identity{}, fmt.Errorf("%q is not a valid identity: expected %s<cluster id>/<role>/<name>", s, scheme)
	}
	id := Identity{Cluster: parts[0], Role: Role(parts[1]), Name: strings.Join(parts[2:], "/")}
	if err := id.check(); err != nil {
		return Identity{}, fmt.Errorf("%q is not a valid identity: %w", s, err)
	}
	if id.String() != s {
		return Identity{}, fmt.Errorf("%q is not a valid identity: expected %q", s, id)
	}
	return id, nil
}

func (id Identity) check() error {
	switch {
	case !clusterRE.MatchString(id.Cluster):
		return fmt.Errorf("the cluster id %q is not a lowercase UUID", id.Cluster)
	case id.Role == Authority && id.Name == "":
		return nil
	case id.Role != Node && id.Role != Client:
		return fmt.Errorf("the role %q is unknown", id.Role)
	case id.Role == Node && nodename.Check(id.Name) == nil:
		return nil
	case !nameRE.MatchString(id.Name):
		return fmt.Errorf("the name %q must have up to 63 letters, digits and dashes, with a letter or digit at both ends", id.Name)
	}
	return nil
}

func (id Identity) uri() *url.URL {
	path, _ := strings.CutPrefix(id.String(), scheme+id.Cluster)
	return &url.URL{Scheme: strings.TrimSuffix(scheme, "://"), Host: id.Cluster, Path: path}
}

// DNSName returns the name that is verified when the node is dialed. It is in the cluster's own domain.
func (id Identity) DNSName() string {
	return strings.ToLower(id.Name) + "." + id.Cluster + "." + domain
}

// IdentityOf returns the identity in a certificate. It does not verify the signature.
func IdentityOf(cert *x509.Certificate) (Identity, error) {
	if len(cert.URIs) != 1 {
		return Identity{}, fmt.Errorf("the certificate of %q has %d URIs: exactly one is required to identify its holder", cert.Subject, len(cert.URIs))
	}
	return ParseIdentity(cert.URIs[0].String())
}

// clientNodeUnit is the organizational unit of a client node's certificate. Its URI has the same form as that of a server.
const clientNodeUnit = "client-node"

// IsClientNode reports whether a certificate of the cluster's own CA forbids its node to be a server.
func IsClientNode(cert *x509.Certificate) bool {
	return slices.Contains(cert.Subject.OrganizationalUnit, clientNodeUnit)
}
