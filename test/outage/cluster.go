// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"
	"uuid"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/faultdisk"
)

const (
	servers      = 3
	tokenHeader  = "X-Consul-Token"
	startTimeout = 2 * time.Minute
	pollInterval = 200 * time.Millisecond
)

// cluster owns the machines. close removes whatever create has made, also after an error.
type cluster struct {
	dir      string
	machines []*machine
	tls      *tls.Config // of a client
	token    string      // may write the benchmark's keys, and nothing else
}

// each calls f for all machines concurrently.
func (c *cluster) each(f func(*machine) error) error {
	errs := make([]error, len(c.machines))
	var wg sync.WaitGroup
	for i, n := range c.machines {
		wg.Go(func() { errs[i] = f(n) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

func (c *cluster) create(ctx context.Context, o settings) error {
	program, err := os.ReadFile(o.binary)
	if err != nil {
		return fmt.Errorf("%w: run make build, or set -binary", err)
	}
	if c.dir, err = os.MkdirTemp("", "holdfast-outage-"); err != nil {
		return err
	}
	network := fmt.Sprintf("127.%d.%d.", 100+rand.N(100), rand.N(256)) // separates concurrent runs
	hosts, members := "127.0.0.1 localhost\n", []agentapi.Server(nil)
	for i := range servers {
		name := string(rune('a' + i))
		n := &machine{index: i, name: name, ip: fmt.Sprint(network, i+1), dir: filepath.Join(c.dir, name)}
		c.machines, members = append(c.machines, n), append(members, agentapi.Server{Name: name, Address: n.host() + ":8300", Voter: true})
		hosts += n.ip + " " + n.host() + "\n"
	}
	if err := c.each(func(n *machine) error { return n.install(o, program, hosts) }); err != nil {
		return err
	}
	if err := c.each(func(n *machine) error { return n.start(ctx) }); err != nil {
		return err
	}
	id := agentapi.Cluster{Name: "outage", ID: uuid.NewV4().String()}
	if err := c.createCertificates(ctx, id); err != nil {
		return fmt.Errorf("creating the certificates: %w", err)
	}
	err = c.each(func(n *machine) error {
		_, err := n.agent.PutSpec(ctx, &agentapi.Spec{
			Version: 1, Cluster: id, Node: n.name, BindAddress: n.ip, Servers: members, New: true, TLS: &agentapi.TLS{},
			Stores:      []agentapi.StoreSpec{{Path: filepath.Join(n.data.Dir, "store")}},
			SideDisk:    &agentapi.SideDisk{Path: filepath.Join(n.side.Dir, "store")},
			WALFailover: agentapi.WALFailover{Mode: options.SideDisk},
			Log:         agentapi.Log{Buffering: &agentapi.Buffering{}},
		}, nil)
		return err
	})
	if err != nil {
		return fmt.Errorf("sending the specs: %w", err)
	}
	if err := c.awaitReady(ctx, startTimeout); err != nil {
		return err
	}
	if err := c.enableACLs(ctx); err != nil {
		return fmt.Errorf("enabling ACLs: %w", err)
	}
	return nil
}

func (c *cluster) createCertificates(ctx context.Context, id agentapi.Cluster) error {
	first := c.machines[0]
	if _, err := first.agent.MakeCA(ctx, agentapi.NewCA{Cluster: id, Node: first.name}); err != nil {
		return err
	}
	roots := x509.NewCertPool()
	for _, n := range c.machines[1:] {
		own, err := n.agent.PKI(ctx)
		if err != nil {
			return err
		}
		bundle, err := first.agent.ExportPKI(ctx, own.Recipient)
		if err != nil {
			return err
		}
		bundle.Node = n.name
		if _, err := n.agent.ImportPKI(ctx, bundle); err != nil {
			return err
		}
		roots.AppendCertsFromPEM(bundle.CAs)
	}
	key, request, err := pki.NewClientRequest()
	if err != nil {
		return err
	}
	signed, err := first.agent.SignClientCertificate(ctx, agentapi.ClientCertificateRequest{Request: string(request), Name: "outage", TTL: "240h"})
	if err != nil {
		return err
	}
	pair, err := tls.X509KeyPair([]byte(signed.Certificate), key)
	c.tls = &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: roots, Certificates: []tls.Certificate{pair}}
	return err
}

func (c *cluster) client(n *machine, token string) (*api.Client, error) {
	return api.New(api.Config{Addresses: []string{n.url()}, TLS: c.tls, Header: http.Header{tokenHeader: {token}}})
}

// enableACLs creates the token, and checks that a write without it is refused.
func (c *cluster) enableACLs(ctx context.Context) error {
	secret, err := c.machines[0].agent.EngineToken(ctx)
	if err != nil {
		return err
	}
	owner, err := c.client(c.machines[0], secret.Token)
	if err != nil {
		return err
	}
	defer owner.Close()
	if err := owner.SetSettings(ctx, map[string]*string{"acl.enabled": new("true"), "acl.default_policy": new("deny")}); err != nil {
		return err
	}
	policy, err := owner.SetACLPolicy(ctx, api.ACLPolicy{Name: "outage", Rules: fmt.Sprintf(`key_prefix %q { policy = "write" }`, keyPrefix)})
	if err != nil {
		return err
	}
	token, err := owner.CreateACLToken(ctx, api.ACLToken{Policies: []api.ACLLink{{ID: policy.ID}}})
	if err != nil {
		return err
	}
	c.token = token.SecretID
	anonymous, err := c.client(c.machines[0], "")
	if err != nil {
		return err
	}
	defer anonymous.Close()
	if anonymous.Put(ctx, keyPrefix+"anonymous", nil, api.Write{}) == nil {
		return errors.New("a write without a token succeeded")
	}
	return nil
}

func (c *cluster) awaitReady(ctx context.Context, timeout time.Duration) error {
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: c.tls}, Timeout: statusTimeout}
	defer client.CloseIdleConnections()
	return c.each(func(n *machine) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, n.url()+"/_status/ready", http.NoBody)
		if err != nil {
			return err
		}
		return retry(ctx, timeout, pollInterval, func() error {
			resp, err := client.Do(req)
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			if body, _ := io.ReadAll(resp.Body); resp.StatusCode != http.StatusOK {
				return fmt.Errorf("%s is not ready: %s", n.name, body)
			}
			return nil
		})
	})
}

// setFault applies to all boot and data disks.
func (c *cluster) setFault(f faultdisk.Fault) error {
	return c.each(func(n *machine) error { return errors.Join(n.boot.Set(f), n.data.Set(f)) })
}

func (c *cluster) cutPower() error {
	err := c.each(func(n *machine) error { return n.eachDisk((*faultdisk.Disk).CutPower) })
	if err == nil {
		c.kill()
	}
	return err
}

// kill must precede every unmount, because each machine's namespace has a copy of all mounts.
func (c *cluster) kill() {
	_ = c.each(func(n *machine) error { n.kill(); return nil })
}

func (c *cluster) powerOn(ctx context.Context) error {
	if err := c.each(func(n *machine) error { return n.eachDisk((*faultdisk.Disk).PowerOn) }); err != nil {
		return err
	}
	if err := c.each(func(n *machine) error { return n.start(ctx) }); err != nil {
		return err
	}
	return c.awaitReady(ctx, recoveryTimeout)
}

func (c *cluster) heal() error {
	return c.each(func(n *machine) error {
		return n.eachDisk(func(d *faultdisk.Disk) error { return d.Set(faultdisk.Fault{}) })
	})
}

// printLogs ends any stall, and prints the last lines of the agents' and engines' logs.
func (c *cluster) printLogs(w io.Writer) {
	const lastLines = 25
	if c.heal() != nil {
		return
	}
	for _, n := range c.machines {
		if n.boot == nil {
			continue
		}
		for _, name := range []string{"agent.log", "node/engine.log", "node/logs/holdfast.log"} {
			if text, _ := os.ReadFile(filepath.Join(n.boot.Dir, name)); len(text) > 0 {
				lines := strings.SplitAfter(string(text), "\n")
				fmt.Fprintf(w, "==> %s: %s\n%s", n.name, name, strings.Join(lines[max(0, len(lines)-lastLines):], ""))
			}
		}
	}
}

func (c *cluster) close() error {
	err := c.heal()
	c.kill()
	err = errors.Join(err, c.each(func(n *machine) error { return n.eachDisk((*faultdisk.Disk).Close) }))
	return errors.Join(err, os.RemoveAll(c.dir))
}
