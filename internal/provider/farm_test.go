// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/provider"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
)

// farm is an in-process fake of SSH machines, whose agents and engines respond like real ones. The machines outlive
// each provider instance.
type farm struct {
	t *testing.T

	mu        sync.Mutex
	cluster   agentapi.Cluster // empty if no cluster exists
	machines  map[string]*machine
	access    provider.Access         // from the last opened platform
	opened    map[string]spec.Machine // from the last opened platform
	preflight error
	outage    error // what Adopt returns
	settings  map[string]string
	unset     bool // reject changes to settings
	keys      map[string]api.KVPair
	index     uint64
	made      int   // number of CAs created
	ensures   error // what Ensure returns after its work
	dying     bool  // destruction has started
	hold      *platform.Ownership
}

// machine is a fake agent and its engine. It is guarded by the farm's lock.
type machine struct {
	agentapi.Backend // nil; covers the methods that no test calls
	f                *farm
	name             string
	agent, engine    *httptest.Server
	at               platform.Machine
	spec             *agentapi.Spec
	secrets          map[string]string // a plain copy, without redaction
	puts, dry        int               // number of specs and dry runs received
	pki              agentapi.PKI
	external         agentapi.ExternalCertificates
	pending          []agentapi.Operation
	problems         []agentapi.Problem // returned by Pending
	working          []agentapi.Operation
	size             int64 // data disk size in bytes
	silent           bool
	refuses          error // what PutSpec returns
	blank            bool  // the machine is booting and has lost its data
	program          string
}

func newFarm(t *testing.T) *farm {
	t.Helper()
	return &farm{t: t, machines: map[string]*machine{}, settings: map[string]string{}, keys: map[string]api.KVPair{}}
}

// providers returns factories for an in-process provider that uses the farm's machines.
func (f *farm) providers() map[string]func() (tfprotov6.ProviderServer, error) {
	return map[string]func() (tfprotov6.ProviderServer, error){"holdfast": audited(f.t, f.record, served(provider.NewOn("test", nil, f.open)()))}
}

// open returns the platform of the given machines.
func (f *farm) open(a provider.Access, machines map[string]spec.Machine) (platform.Platform, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.access, f.opened = a, machines
	return &farmPlatform{farm: f, machines: machines}, nil
}

// with calls do on a machine while holding the farm's lock.
func (f *farm) with(name string, do func(*machine)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do(f.machines[name])
}

// farmPlatform is the platform for one location in the farm.
type farmPlatform struct {
	*farm
	machines map[string]spec.Machine
}

func (p *farmPlatform) Preflight(context.Context, platform.Cluster) error { return p.preflight }

func (p *farmPlatform) Adopt(context.Context) (name, id string, ok bool, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.cluster.Name, p.cluster.ID, p.cluster.ID != "" && !p.dying, p.outage
}

func (p *farmPlatform) Ownership(context.Context, string) (*platform.Ownership, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.hold, nil
}

func (p *farmPlatform) SetOwnership(_ context.Context, _ string, h platform.Ownership) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.hold = &h
	return nil
}

func (p *farmPlatform) Observe(context.Context) (map[string]platform.Machine, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	all := map[string]platform.Machine{}
	if p.dying {
		return all, nil
	}
	for name, m := range p.farm.machines {
		if p.machines[name].Address == "elsewhere" {
			return nil, errors.New("the machines belong to different clusters")
		}
		all[name] = m.at
		if m.blank {
			all[name] = platform.Machine{Name: name, Address: m.at.Address}
		}
	}
	return all, nil
}

func (p *farmPlatform) Ensure(_ context.Context, c platform.Cluster, progress func(string)) (map[string]platform.Machine, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cluster.ID == "" {
		p.hold = c.Ownership
	}
	p.cluster = agentapi.Cluster{Name: c.Name, ID: c.ID}
	all := map[string]platform.Machine{}
	for _, n := range c.Nodes {
		m := p.farm.machines[n.Name]
		if n.Known && (m == nil || m.blank) {
			return nil, fmt.Errorf("node %s: nothing there belongs to this cluster", n.Name)
		}
		if m == nil || m.blank {
			m = &machine{f: p.farm, name: n.Name, size: 10 << 30, pki: agentapi.PKI{Recipient: "age1" + n.Name}}
			m.agent, m.engine = httptest.NewServer(agentapi.Handler(m)), httptest.NewServer(http.HandlerFunc(p.serve))
			p.t.Cleanup(m.agent.Close)
			p.t.Cleanup(m.engine.Close)
			p.farm.machines[n.Name] = m
			progress("node " + n.Name + ": install the agent")
		}
		m.at = platform.Machine{Name: n.Name, Address: p.machines[n.Name].Cluster()}
		if !n.Client {
			m.at.SideDisk = directory("side", c.SideDisk, n.SideDisk)
		}
		for i, d := range c.Stores {
			if n.Client {
				break
			}
			m.at.Stores = append(m.at.Stores, directory(fmt.Sprintf("data%d", i+1), d, n.Stores[i]))
		}
		m.silent = m.silent && p.ensures != nil // a successful Ensure starts the agents
		if c.Binary != "" {                     // otherwise the machine keeps its binary
			program, err := os.ReadFile(c.Binary)
			if err != nil {
				return nil, err
			}
			m.program = fmt.Sprintf("%x", sha256.Sum256(program))
		}
		all[n.Name] = m.at
	}
	return all, p.ensures
}

func directory(name string, d platform.Disk, on platform.Device) platform.Directory {
	mount := "/srv/holdfast/" + name
	return platform.Directory{Path: mount + "/store", SizeBytes: d.SizeBytes, FileSystem: d.FileSystem,
		Disk: &agentapi.Disk{Match: on.Match, Wipe: on.Wipe, FileSystem: d.FileSystem, Mount: mount, MinSizeBytes: d.SizeBytes}}
}

func (p *farmPlatform) Destroy(_ context.Context, id string, _ func(string)) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if id == p.cluster.ID {
		p.cluster, p.farm.machines, p.hold = agentapi.Cluster{}, map[string]*machine{}, nil
	}
	return nil
}

func (p *farmPlatform) Remove(_ context.Context, _, _, node string, _ func(string)) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.farm.machines, node)
	return nil
}

func (p *farmPlatform) Node(name string) platform.Communicator {
	p.mu.Lock()
	defer p.mu.Unlock()
	return farmCommunicator{p.farm.machines[name]}
}

type farmCommunicator struct{ m *machine }

func (w farmCommunicator) Agent() *agentapi.Client {
	return agentapi.NewClientWithDialer(func(ctx context.Context) (net.Conn, error) {
		if w.m == nil {
			return nil, net.ErrClosed
		}
		w.m.f.mu.Lock()
		silent := w.m.silent
		w.m.f.mu.Unlock()
		if silent {
			return nil, net.ErrClosed
		}
		return new(net.Dialer).DialContext(ctx, "tcp", w.m.agent.Listener.Addr().String())
	})
}

func (w farmCommunicator) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	if address != "127.0.0.1:8500" {
		return nil, fmt.Errorf("%s is not where a plain API listens", address)
	}
	return new(net.Dialer).DialContext(ctx, network, w.m.engine.Listener.Addr().String())
}

// The fake agent.

func (m *machine) Status(context.Context) agentapi.Status {
	m.f.mu.Lock()
	defer m.f.mu.Unlock()
	st := agentapi.Status{Node: m.name, Agent: agentapi.Agent{Version: "test", SHA256: m.program, Level: build.Own().Level, Release: build.Current}, Spec: m.spec, Engine: agentapi.Engine{State: agentapi.EngineNone}, PKI: &m.pki}
	if m.spec == nil {
		return st
	}
	if len(m.working) > 0 { // each status request completes one operation
		st.Converging = &agentapi.Converging{Since: time.Unix(int64(m.puts), 0), Doing: m.working[0]}
		m.working = m.working[1:]
		return st
	}
	state := "Follower"
	if m.name == "a" {
		state = "Leader"
	}
	st.Engine = agentapi.Engine{State: agentapi.EngineRunning, HTTPAddress: "127.0.0.1:8500", Stores: &api.NodeStores{}}
	if m.spec.IsClient() {
		st.Engine.Leader = "10.0.0.1:8300"
		return st
	}
	for _, s := range m.spec.Stores {
		st.Stores = append(st.Stores, agentapi.StoreStatus{Path: s.Path, Device: "/dev/nvme1n1", SizeBytes: m.size, Backend: "wal"})
		st.Engine.Stores.Stores = append(st.Engine.Stores.Stores, api.Store{Path: s.Path, Partitions: []api.Partition{{Name: "default", State: state, Leader: "a", Term: 1}}})
	}
	st.Side = &agentapi.StoreStatus{Path: m.spec.SideDisk.Path, Device: "/dev/nvme2n1", SizeBytes: 25 << 30}
	return st
}

func (m *machine) PutSpec(_ context.Context, spec *agentapi.Spec, secrets agentapi.Secrets, dryRun bool) (agentapi.SpecResult, error) {
	m.f.mu.Lock()
	defer m.f.mu.Unlock()
	spec = spec.WithDefaults()
	if err := cmp.Or(m.refuses, spec.Validate()); err != nil {
		return agentapi.SpecResult{}, err
	}
	res := agentapi.SpecResult{DryRun: dryRun, Changes: agentapi.Diff(m.spec, spec), Converging: true}
	if dryRun {
		m.dry++
		res.Operations = slices.Clone(m.pending)
		return res, nil
	}
	m.spec, m.secrets = spec, map[string]string(secrets)
	m.puts++
	for _, o := range m.pending {
		if strings.HasPrefix(o.Text, "grow ") {
			m.size += 2 << 30
		}
	}
	m.working = append([]agentapi.Operation{{Part: agentapi.PartDisks, Text: "look at disks"}}, m.pending...)
	m.pending = nil
	if spec.TLS != nil && spec.TLS.ExternalCA == "" && (m.pki.Certificate == nil || m.pki.Rotation != spec.TLS.Rotation) {
		m.pki.Certificate = &agentapi.Certificate{Issuer: m.pki.CAs[0].Fingerprint, NotAfter: time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)}
		m.pki.Rotation = spec.TLS.Rotation
	}
	return res, nil
}

func (m *machine) Pending(context.Context) (agentapi.Pending, error) {
	m.f.mu.Lock()
	defer m.f.mu.Unlock()
	return agentapi.Pending{Operations: append([]agentapi.Operation{}, m.pending...), Problems: m.problems}, nil
}

func (m *machine) certified(do func()) (agentapi.PKI, error) {
	m.f.mu.Lock()
	defer m.f.mu.Unlock()
	do()
	return m.pki, nil
}

func (m *machine) PKI(context.Context) (agentapi.PKI, error) { return m.certified(func() {}) }

func (m *machine) MakeCA(_ context.Context, ca agentapi.NewCA) (agentapi.PKI, error) {
	return m.certified(func() {
		m.f.made++
		m.pki.CAs = append([]agentapi.Certificate{{Fingerprint: fmt.Sprintf("ca%d", m.f.made)}}, m.pki.CAs...)
		m.pki.CAKey, m.pki.CARotation, m.pki.Cluster, m.pki.Node = true, ca.Rotation, ca.Cluster, ca.Node
	})
}

func (m *machine) ExportPKI(context.Context, []string) (b agentapi.PKIBundle, err error) {
	_, err = m.certified(func() {
		b = agentapi.PKIBundle{Cluster: m.pki.Cluster, Rotation: m.pki.CARotation, Sealed: map[string][]byte{agentapi.SealedCAKey: []byte("sealed")}}
		b.CAs, err = json.Marshal(m.pki.CAs)
	})
	return b, err
}

func (m *machine) ImportPKI(_ context.Context, b agentapi.PKIBundle) (agentapi.PKI, error) {
	return m.certified(func() {
		if err := json.Unmarshal(b.CAs, &m.pki.CAs); err != nil {
			m.f.t.Error(err)
		}
		m.pki.CAKey, m.pki.CARotation, m.pki.Cluster, m.pki.Node = true, b.Rotation, b.Cluster, b.Node
	})
}

func (m *machine) CAs(ctx context.Context) (agentapi.PKIBundle, error) {
	b, err := m.ExportPKI(ctx, nil)
	b.Sealed = nil
	return b, err
}

func (m *machine) TrustCAs(ctx context.Context, b agentapi.PKIBundle) (agentapi.PKI, error) {
	if _, err := m.ImportPKI(ctx, b); err != nil {
		return agentapi.PKI{}, err
	}
	return m.certified(func() { m.pki.CAKey = false })
}

func (m *machine) RequestCertificate(context.Context) (agentapi.CertificateRequest, error) {
	return agentapi.CertificateRequest{}, nil
}

func (m *machine) SignCertificate(_ context.Context, r agentapi.CertificateRequest) (agentapi.SignedCertificate, error) {
	hosts, err := json.Marshal(r.Hosts)
	return agentapi.SignedCertificate{Certificate: hosts}, err
}

func (m *machine) InstallCertificate(_ context.Context, c agentapi.SignedCertificate) (agentapi.PKI, error) {
	cert := &agentapi.Certificate{ClientNode: true, NotAfter: time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)}
	if err := json.Unmarshal(c.Certificate, &cert.Hosts); err != nil {
		return agentapi.PKI{}, err
	}
	return m.certified(func() { cert.Issuer, m.pki.Certificate, m.pki.Rotation = m.pki.CAs[0].Fingerprint, cert, c.Rotation })
}

func (m *machine) IssueCertificate(context.Context) (agentapi.PKI, error) {
	return m.certified(func() { m.pki.Certificate = &agentapi.Certificate{Issuer: m.pki.CAs[0].Fingerprint} })
}

func (m *machine) ForgetCAs(context.Context) (agentapi.PKI, error) {
	return m.certified(func() { m.pki.CAs = m.pki.CAs[:1] })
}

func (m *machine) SetExternalCertificates(_ context.Context, e agentapi.ExternalCertificates) (agentapi.ExternalResult, error) {
	_, err := m.certified(func() { m.external = e })
	return agentapi.ExternalResult{}, err
}

func (m *machine) Start(context.Context) error { return nil }
func (m *machine) Stop(context.Context) error  { return nil }

// The fake engine.

// serve implements the plain HTTP API. Like a real node, it accepts only requests for localhost.
func (p *farmPlatform) serve(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	body, err := io.ReadAll(r.Body)
	key, isKey := strings.CutPrefix(r.URL.Path, "/v1/kv/")
	switch {
	case err != nil || r.Host != "localhost":
		http.Error(w, "this node is not called "+r.Host, http.StatusForbidden)
	case r.URL.Path == "/v1/operator/settings" && r.Method == http.MethodPut && p.unset:
		http.Error(w, "No cluster leader", http.StatusInternalServerError)
	case r.URL.Path == "/v1/operator/settings" && r.Method == http.MethodPut:
		var change api.SettingsChange
		err = json.Unmarshal(body, &change)
		for name, v := range change.Settings {
			delete(p.settings, name)
			if v != nil {
				p.settings[name] = *v
			}
		}
		_, _ = io.WriteString(w, "true") // the client reports a failed write
	case r.URL.Path == "/v1/operator/settings":
		s := api.Settings{Settings: p.settings}
		for name := range p.settings {
			s.Set = append(s.Set, name)
		}
		err = json.NewEncoder(w).Encode(s)
	case r.URL.Path == "/v1/txn": // an adoption, which creates one key again
		var ops []struct{ KV api.TxnOp }
		if err = json.Unmarshal(body, &ops); err != nil {
			break
		}
		last := ops[len(ops)-1].KV
		p.index++
		p.keys[last.Key] = api.KVPair{Key: last.Key, Value: last.Value, ModifyIndex: p.index}
		err = json.NewEncoder(w).Encode(map[string][]struct{ KV api.KVPair }{"Results": {{p.keys[last.Key]}}})
	case isKey && r.Method == http.MethodGet:
		pair, ok := p.keys[key]
		if !ok {
			w.Header().Set("Content-Length", "0")
			w.WriteHeader(http.StatusNotFound)
			return
		}
		err = json.NewEncoder(w).Encode([]api.KVPair{pair})
	case isKey:
		has := p.keys[key]
		if r.URL.Query().Get("cas") != strconv.FormatUint(has.ModifyIndex, 10) {
			_, _ = io.WriteString(w, "false") // as above
			return
		}
		p.index++
		p.keys[key] = api.KVPair{Key: key, Value: body, ModifyIndex: p.index}
		if r.Method == http.MethodDelete {
			delete(p.keys, key)
		}
		_, _ = io.WriteString(w, "true") // as above
	default:
		http.NotFound(w, r)
	}
	if err != nil {
		p.t.Error(err)
	}
}

// names returns the sorted names of the existing nodes.
func (f *farm) names() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	var all []string
	for name := range f.machines {
		all = append(all, name)
	}
	slices.Sort(all)
	return all
}
