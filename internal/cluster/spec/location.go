// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package spec

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

// Location is where a cluster is: a local directory, machines reached over SSH, or a Google Cloud project. It contains
// no secrets. Exactly one of Directory, Machines and Project is set.
type Location struct {
	Directory string
	// Machines maps node names to machines.
	Machines map[string]Machine
	// Project and Cluster identify a cluster on Compute Engine, where its name is its only identifier.
	Project, Cluster string
}

// Remote reports whether the nodes run on dedicated machines.
func (l Location) Remote() bool { return l.Machines != nil || l.Project != "" }

// DestroyTimeout is the default timeout of a destroy. Machines over SSH erase their disks.
func (l Location) DestroyTimeout() time.Duration {
	if l.Machines != nil {
		return 2 * time.Hour
	}
	return 10 * time.Minute
}

// Where returns l with only the SSH machines of the nodes for which keep is true.
func (l Location) Where(keep func(node string) bool) Location {
	l.Machines = maps.Clone(l.Machines)
	maps.DeleteFunc(l.Machines, func(node string, _ Machine) bool { return !keep(node) })
	return l
}

// Machine is a machine that is reached over SSH.
type Machine struct {
	User    string
	Address string // normalized host name or IP address
	Port    int
	// ClusterAddress is the IP address that the other nodes and clients use. It defaults to Address.
	ClusterAddress string
	// HostKeys have the form "ssh-ed25519 SHA256:…" or "SHA256:…". If the list is empty, the provider's known_hosts
	// file is used.
	HostKeys []string
	// InstanceID is the ID that the machine's own provider has assigned, or empty. A new ID means a new machine.
	InstanceID string
}

const (
	localPrefix = "local:"
	sshPrefix   = "ssh:"
	gcePrefix   = "gce:"
	sshPort     = 22
)

// LocationForm describes the syntax of a location.
const LocationForm = "local:DIRECTORY, or gce:PROJECT/CLUSTER, or ssh:NODE=USER@ADDRESS[:PORT][/CLUSTER_ADDRESS][+INSTANCE_ID][#SHA256:FINGERPRINT],…"

// Cluster returns the address that the other nodes use.
func (m Machine) Cluster() string { return cmp.Or(m.ClusterAddress, m.Address) }

// String returns the canonical form of the location, which is a cluster's identity and import ID.
//
//	local:/srv/orders
//	gce:acme-prod/orders
//	ssh:a=ops@10.0.0.1+i-0123,b=ops@b.example.com:2222/10.0.0.2#ssh-ed25519:SHA256:…
func (l Location) String() string {
	switch {
	case l.Project != "":
		return gcePrefix + l.Project + "/" + l.Cluster
	case l.Machines == nil:
		return localPrefix + l.Directory
	}
	var all []string
	for _, name := range slices.Sorted(maps.Keys(l.Machines)) {
		all = append(all, name+"="+l.Machines[name].text())
	}
	return sshPrefix + strings.Join(all, ",")
}

func (m Machine) text() string {
	var b strings.Builder
	b.WriteString(m.User + "@")
	switch {
	case cmp.Or(m.Port, sshPort) != sshPort:
		b.WriteString(net.JoinHostPort(m.Address, strconv.Itoa(m.Port)))
	case strings.Contains(m.Address, ":"):
		b.WriteString("[" + m.Address + "]")
	default:
		b.WriteString(m.Address)
	}
	if c := m.Cluster(); c != m.Address {
		b.WriteString("/" + c)
	}
	if m.InstanceID != "" {
		b.WriteString("+" + m.InstanceID)
	}
	for _, k := range m.HostKeys {
		b.WriteString("#" + strings.ReplaceAll(k, " ", ":"))
	}
	return b.String()
}

// ParseLocation is the inverse of String. It makes a directory absolute.
func ParseLocation(text string) (Location, error) {
	if directory, ok := strings.CutPrefix(text, localPrefix); ok && directory != "" {
		abs, err := filepath.Abs(directory)
		return Location{Directory: abs}, err
	}
	if at, ok := strings.CutPrefix(text, gcePrefix); ok {
		return parseProject(at)
	}
	list, ok := strings.CutPrefix(text, sshPrefix)
	if !ok || list == "" {
		return Location{}, fmt.Errorf("%q is not the location of a cluster: write %s", text, LocationForm)
	}
	l := Location{Machines: map[string]Machine{}}
	for one := range strings.SplitSeq(list, ",") {
		name, rest, _ := strings.Cut(one, "=")
		m, err := parseMachine(rest)
		if wrong := CheckNode(name); err == nil && wrong != nil {
			err = fmt.Errorf("the name of its node is %w", wrong)
		}
		if err == nil && l.Machines[name].Address != "" {
			err = errors.New("the node is listed twice")
		}
		if err != nil {
			return Location{}, fmt.Errorf("%q in the location of a cluster: %w: write %s", one, err, LocationForm)
		}
		l.Machines[name] = m
	}
	return l, nil
}

// parseProject reads PROJECT/CLUSTER.
func parseProject(text string) (Location, error) {
	project, cluster, _ := strings.Cut(text, "/")
	l := Location{Project: project, Cluster: cluster}
	switch {
	case !projectRE.MatchString(project):
		return Location{}, fmt.Errorf("%q in the location of a cluster is %w: write %s", project, errProject, LocationForm)
	case !clusterRE.MatchString(cluster):
		return Location{}, fmt.Errorf("%q in the location of a cluster is %w: write %s", cluster, errCluster, LocationForm)
	}
	return l, nil
}

func parseMachine(text string) (Machine, error) {
	where, keys, pinned := strings.Cut(text, "#")
	var instance string
	if before, after, ok := strings.CutLast(where, "+"); ok && !strings.Contains(after, "@") { // a user's name may contain a plus sign
		where, instance = before, after
		if err := CheckInstanceID(instance); err != nil {
			return Machine{}, fmt.Errorf("%q is %w", instance, err)
		}
	}
	where, cluster, apart := strings.Cut(where, "/")
	user, host, ok := strings.CutLast(where, "@")
	if !ok {
		return Machine{}, errors.New("it specifies no user")
	}
	m := Machine{User: user, Port: sshPort, InstanceID: instance}
	switch {
	case strings.HasPrefix(host, "[") && strings.HasSuffix(host, "]"):
		m.Address = host[1 : len(host)-1]
	case strings.Contains(host, ":"):
		var port string
		var err error
		if m.Address, port, err = net.SplitHostPort(host); err != nil {
			return Machine{}, errors.New("ADDRESS:PORT is invalid")
		}
		if m.Port, err = strconv.Atoi(port); err != nil || m.Port < 1 || m.Port > 65535 || strconv.Itoa(m.Port) != port {
			return Machine{}, fmt.Errorf("%q is not a port", port)
		}
	default:
		m.Address = host
	}
	for key := range strings.SplitSeq(keys, "#") {
		if !pinned {
			break
		}
		key, err := HostKey(strings.Replace(key, ":SHA256:", " SHA256:", 1))
		if err != nil {
			return Machine{}, fmt.Errorf("its host key is %w", err)
		}
		m.HostKeys = append(m.HostKeys, key)
	}
	if err := CheckUser(m.User); err != nil {
		return Machine{}, fmt.Errorf("%q is %w", m.User, err)
	}
	if err := CheckAddress(m.Address); err != nil {
		return Machine{}, fmt.Errorf("%q is %w", m.Address, err)
	}
	m.Address = Normal(m.Address)
	if apart {
		if err := CheckClusterAddress(cluster); err != nil {
			return Machine{}, fmt.Errorf("%q is %w", cluster, err)
		}
		if cluster = Normal(cluster); cluster != m.Address {
			m.ClusterAddress = cluster
		}
	}
	return m, nil
}

// pinRE matches a host key in a location, including the delimiter that follows it.
var pinRE = lazyregexp.New(`^#(?:[a-z0-9-]+:)?SHA256:[A-Za-z0-9+/]{43}(?:[,#]|$)`)

// CutLocation splits LOCATION#REST. ok is false if REST is missing or empty.
func CutLocation(text string) (location, rest string, ok bool) {
	for i := range len(text) {
		if text[i] != '#' || strings.HasPrefix(text, sshPrefix) && pinRE.MatchString(text[i:]) {
			continue
		}
		return text[:i], text[i+1:], text[i+1:] != ""
	}
	return text, "", false
}

var (
	// A project ID may be prefixed with its domain.
	projectRE = lazyregexp.New(`^([a-z0-9.-]+:)?[a-z][a-z0-9-]{4,28}[a-z0-9]$`)
	clusterRE = lazyregexp.New(`^[a-z]([a-z0-9-]{0,61}[a-z0-9])?$`)

	nodeRE     = lazyregexp.New(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)
	instanceRE = lazyregexp.New(`^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$`)
	userRE     = lazyregexp.New(`^[^\s,/#\x00-\x1f]+$`)
	hostRE     = lazyregexp.New(`^[A-Za-z0-9]([A-Za-z0-9_-]*[A-Za-z0-9])?(\.[A-Za-z0-9]([A-Za-z0-9_-]*[A-Za-z0-9])?)*$`)
)

// Errors for the parts of a location. Each completes the sentence "… is".
var (
	errNode     = errors.New("not a lower-case DNS label")
	errUser     = errors.New("not a valid user name")
	errInstance = errors.New("not an instance ID: up to 128 letters, digits, dots, hyphens and underscores")
	errProject  = errors.New("not a valid project ID")
	errCluster  = errors.New("not a valid cluster name on Compute Engine: up to 63 lower-case letters, digits and hyphens, starting with a letter")
	errAddress  = errors.New("neither a name nor an IP address")
	errNoIP     = errors.New("not an IP address")
	errNotOne   = errors.New("not the address of a single machine")
)

// CheckNode validates a node name.
func CheckNode(name string) error {
	if !nodeRE.MatchString(name) {
		return errNode
	}
	return nil
}

// CheckProject validates a Google Cloud project ID.
func CheckProject(id string) error {
	if !projectRE.MatchString(id) {
		return errProject
	}
	return nil
}

// CheckInstanceID validates the ID of a machine. It rejects resource paths, which clouds derive from a machine's name and
// which therefore survive a replacement.
func CheckInstanceID(id string) error {
	if !instanceRE.MatchString(id) {
		return errInstance
	}
	return nil
}

// CheckUser validates a user name.
func CheckUser(user string) error {
	if !userRE.MatchString(user) {
		return errUser
	}
	return nil
}

// CheckAddress validates a machine's address: a host name or an IP address, without a port.
func CheckAddress(address string) error {
	if ip, err := netip.ParseAddr(address); err == nil && ip.Zone() == "" {
		return nil
	}
	// A name of only digits and dots is a mistyped IP address, since no top-level domain is numeric.
	if len(address) > 253 || !hostRE.MatchString(address) || strings.Trim(address, "0123456789.") == "" {
		return errAddress
	}
	return nil
}

// Normal returns the canonical form of an address, for comparisons. Host names are converted to lower case.
func Normal(address string) string {
	if ip, err := netip.ParseAddr(address); err == nil {
		return ip.Unmap().String()
	}
	return strings.ToLower(address)
}

// CheckClusterAddress validates the address that other nodes use.
func CheckClusterAddress(address string) error {
	ip, err := netip.ParseAddr(address)
	switch {
	case err != nil || ip.Zone() != "":
		return errNoIP
	case ip.IsUnspecified(), ip.IsMulticast():
		return errNotOne
	}
	return nil
}

var errHostKey = errors.New("not a known_hosts line, an ssh_host_*_key.pub line, or a fingerprint SHA256:…")

// hostKeyTypes lists the supported host key types.
var hostKeyTypes = []string{ssh.KeyAlgoED25519, ssh.KeyAlgoECDSA256, ssh.KeyAlgoECDSA384, ssh.KeyAlgoECDSA521, ssh.KeyAlgoRSA}

// HostKey converts a known_hosts line, a public key or a fingerprint to the short form "ssh-ed25519 SHA256:…". A
// fingerprint without a type is returned without one.
func HostKey(line string) (string, error) {
	fields := strings.Fields(line)
	if strings.ContainsAny(strings.TrimSpace(line), "\r\n") || len(fields) == 0 || strings.HasPrefix(fields[0], "@") {
		return "", errHostKey
	}
	switch {
	case len(fields) == 1 && fingerprint(fields[0]):
		return fields[0], nil
	case len(fields) == 2 && fingerprint(fields[1]) && slices.Contains(hostKeyTypes, fields[0]):
		return fields[0] + " " + fields[1], nil
	}
	if !slices.Contains(hostKeyTypes, fields[0]) { // the host names come first
		fields = fields[1:]
	}
	if len(fields) < 2 || !slices.Contains(hostKeyTypes, fields[0]) {
		return "", errHostKey
	}
	blob, err := base64.StdEncoding.DecodeString(fields[1])
	if err != nil {
		return "", errHostKey
	}
	key, err := ssh.ParsePublicKey(blob)
	if err != nil || key.Type() != fields[0] {
		return "", errHostKey
	}
	return key.Type() + " " + ssh.FingerprintSHA256(key), nil
}

func fingerprint(s string) bool {
	sum, ok := strings.CutPrefix(s, "SHA256:")
	raw, err := base64.RawStdEncoding.Strict().DecodeString(sum)
	return ok && err == nil && len(raw) == 32
}
