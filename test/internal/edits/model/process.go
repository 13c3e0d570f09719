// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"context"
	"encoding/pem"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync"
	"time"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"golang.org/x/crypto/ssh"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/provider"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/provider/protocol"
)

// A process is a running provider. Terraform starts one for a plan, and another for its apply.
type process struct {
	tfprotov6.ProviderServer
	w     *World
	texts []string // see edits.Plan
	mu    struct {
		sync.Mutex
		exited      bool
		connections []net.Conn
	}
}

var schemas = sync.OnceValue(func() *tfprotov6.GetProviderSchemaResponse {
	all, err := protocol.New(provider.New("test")()).GetProviderSchema(context.Background(), &tfprotov6.GetProviderSchemaRequest{})
	if err != nil {
		panic(err)
	}
	return all
})

func (w *World) startProvider(build int) *process {
	w.change(func() { w.lastAction = time.Now() })
	p := &process{w: w}
	p.ProviderServer = protocol.New(provider.NewIn("test", provider.Network{SSH: p.dial, GCE: p}))
	key, err := ssh.MarshalPrivateKey(keyOf(operator), "")
	w.must(err)
	config := valueOf(schemas().Provider.ValueType(), map[string]any{
		"binary": w.binaryFile(build),
		"ssh": map[string]any{
			"private_key":      string(pem.EncodeToMemory(key)),
			"known_hosts_file": filepath.Join(w.dir, "known_hosts"),
			"record_host_keys": true,
		},
	})
	resp, err := p.ConfigureProvider(w.t.Context(), &tfprotov6.ConfigureProviderRequest{Config: w.encode(config)})
	w.must(err)
	w.must(p.errorOf(resp.Diagnostics))
	return p
}

// exit cuts the provider off, so that whatever it still does has no effect.
func (p *process) exit() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.exited = true
	for _, conn := range p.mu.connections {
		_ = conn.Close() // a pipe
	}
}

func (p *process) exited() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.exited
}

func (p *process) dial(ctx context.Context, _, address string) (net.Conn, error) {
	conn, err := p.w.dial(ctx, address)
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.exited {
		_ = conn.Close() // a pipe
		return nil, net.ErrClosed
	}
	p.mu.connections = append(p.mu.connections, conn)
	return conn, nil
}

// RoundTrip passes every request to the emulator.
func (p *process) RoundTrip(r *http.Request) (*http.Response, error) {
	recorder := httptest.NewRecorder()
	r = r.Clone(r.Context())
	if r.Body == nil {
		r.Body = http.NoBody
	}
	if p.exited() {
		recorder.WriteHeader(http.StatusUnauthorized) // which is not retried
	} else if r.Context().Err() == nil {
		p.w.cloud.ServeHTTP(recorder, r)
	}
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return recorder.Result(), nil
}
