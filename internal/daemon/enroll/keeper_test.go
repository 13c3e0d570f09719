// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package enroll

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/enrollproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
)

const cluster = "5f1d3c52-0000-4000-8000-0000000000aa"

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newCA() *pki.CA               { return must(pki.NewCA(cluster, time.Now(), pki.CALifetime)) }
func successor(ca *pki.CA) *pki.CA { return must(ca.Successor(time.Now(), pki.CALifetime)) }

// A server signs every request, for an hour.
type server struct {
	t       *testing.T
	issuer  atomic.Pointer[Issuer] // nil while it is down
	refuses atomic.Bool
	busy    atomic.Bool
	tokens  atomic.Int32 // number of tokens that the server has received
}

// use gives the server a certificate that the CA own has signed, and the key of the first trusted CA.
func (s *server) use(own *pki.CA, trusted ...*pki.CA) {
	key := must(pki.NewKey())
	s.install(func(d pki.Dir) error { return pki.WriteKey(d.Node().Key, key) },
		must(own.Sign(key.Public(), pki.Identity{Cluster: cluster, Role: pki.Node, Name: "a"}, nil, time.Now(), pki.LeafLifetime)), trusted)
}

func (s *server) install(writeKey func(pki.Dir) error, cert *x509.Certificate, trusted []*pki.CA) {
	d := pki.Dir(s.t.TempDir())
	var cas []*x509.Certificate
	for _, ca := range trusted {
		cas = append(cas, ca.Cert)
	}
	if err := errors.Join(writeKey(d), pki.WriteCerts(d.Node().Cert, cert), pki.WriteCerts(d.CA(), cas...),
		pki.WriteCAKey(d.CAKey(), trusted[0], must(pki.EnsureHostKey(d.HostKey())))); err != nil {
		s.t.Fatal(err)
	}
	s.issuer.Store(&Issuer{Certs: must(pki.Open(d.Node(), pki.Identity{}, pki.Options{})), Dir: d, TTL: time.Hour})
}

func (s *server) dial(context.Context, string) (net.Conn, error) {
	issuer := s.issuer.Load()
	if issuer == nil {
		return nil, errors.New("connection refused")
	}
	near, far := net.Pipe()
	go func() {
		defer far.Close()
		cfg := issuer.TLS()
		if s.busy.Load() {
			cfg = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return nil, enrollproto.ErrBusy }}
		}
		conn := tls.Server(far, cfg)
		req, err := enrollproto.Read[enrollproto.Request](conn)
		if err != nil {
			return
		}
		s.tokens.Add(1)
		response := enrollproto.Response{Refusal: &enrollproto.Refusal{Why: "the token has expired", Next: "Replace it."}}
		if !s.refuses.Load() {
			response = enrollproto.Response{Certificate: must(issuer.Sign(req.CSR, req.Node, nil))}
		}
		_ = enrollproto.Write(conn, response)
	}()
	return near, nil
}

// image returns the options of a new machine that trusts ca.
func (s *server) image(ca *pki.CA) Options {
	dir := s.t.TempDir()
	o := Options{
		Node: "web-1", CAFile: filepath.Join(dir, "ca.crt"), Dir: pki.Dir(filepath.Join(dir, "tls")), Dial: s.dial, Logger: hclog.NewNullLogger(),
		Token: func() (string, error) { return "secret", nil }, Servers: func(context.Context) []string { return []string{"a:8300"} },
	}
	if err := pki.WriteCerts(o.CAFile, ca.Cert); err != nil {
		s.t.Fatal(err)
	}
	return o
}

func withServer(t *testing.T, test func(t *testing.T, s *server, ca *pki.CA)) {
	synctest.Test(t, func(t *testing.T) {
		s, ca := &server{t: t}, newCA()
		s.use(ca, ca)
		test(t, s, ca)
	})
}

func run(t *testing.T, o Options) *Keeper {
	k := must(Start(t.Context(), o))
	go k.Run(t.Context())
	synctest.Wait()
	return k
}

func TestRenewal(t *testing.T) {
	withServer(t, func(t *testing.T, s *server, ca *pki.CA) {
		k := run(t, s.image(ca))
		for range 10 {
			time.Sleep(10 * time.Minute)
			if left := time.Until(k.Current().Leaf.NotAfter); left < 20*time.Minute {
				t.Fatalf("the certificate expires in %v", left)
			}
		}
		if n := s.tokens.Load(); n != 3 {
			t.Errorf("%d requests in 100 minutes, want 3", n)
		}

		s.refuses.Store(true)
		time.Sleep(time.Hour)
		if p := k.Problem(); p == nil || p.Why != "server a:8300: the token has expired" || p.Next != "Replace it." {
			t.Errorf("the problem is %+v", p)
		}
		s.refuses.Store(false)
		time.Sleep(checkInterval + time.Second)
		if p, end := k.Problem(), k.Current().Leaf.NotAfter; p != nil || time.Now().After(end) {
			t.Errorf("with a new token, the problem is %+v, and the certificate expires at %v", p, end)
		}
	})
}

func TestBusyServerIsAProblemOnlyIfThatLasts(t *testing.T) {
	withServer(t, func(t *testing.T, s *server, ca *pki.CA) {
		k := run(t, s.image(ca))
		s.busy.Store(true)
		k.HandshakeFailed()
		time.Sleep(checkInterval)
		if p := k.Problem(); p != nil {
			t.Errorf("after a minute, the problem is %+v", p)
		}
		time.Sleep(2 * checkInterval)
		if p := k.Problem(); p == nil || p.Why != "server a:8300: it is busy" {
			t.Errorf("after three minutes, the problem is %+v", p)
		}
	})
}

func TestRotation(t *testing.T) {
	withServer(t, func(t *testing.T, s *server, first *pki.CA) {
		k := run(t, s.image(first))
		expect := func(step string, issuer *pki.CA, cas int) {
			t.Helper()
			time.Sleep(checkInterval + minDelay)
			if b := k.Current(); b.Leaf.CheckSignatureFrom(issuer.Cert) != nil || len(b.CAs) != cas {
				t.Errorf("%s: issued by %v, with %d CAs", step, b.Leaf.Issuer, len(b.CAs))
			}
		}
		second := successor(first)
		s.use(first, second, first)
		expect("servers trust the new CA", first, 2)
		s.use(first, first)
		expect("a server has missed that", first, 2)
		s.use(second, second, first)
		expect("servers use the new CA", second, 2)
		s.use(second, second)
		expect("servers have dropped the old CA", second, 1)
		fourth := successor(successor(second))
		s.use(fourth, fourth)
		expect("the node has missed two rotations", fourth, 1)
		if late := run(t, s.image(first)); !late.Current().CAs[0].Equal(fourth.Cert) {
			t.Error("a machine from the first image does not trust the current CA")
		}

		before := s.tokens.Load()
		other := successor(first)
		s.use(other, other, first)
		expect("a server has another successor of the retired CA in ca_file", fourth, 1)
		if s.tokens.Load() != before || k.Problem() == nil {
			t.Errorf("that server received %d tokens; the problem is %+v", s.tokens.Load()-before, k.Problem())
		}
	})
}

func TestTokenIsSentOnlyToServers(t *testing.T) {
	withServer(t, func(t *testing.T, s *server, ca *pki.CA) {
		o := s.image(newCA())
		if _, err := Start(t.Context(), o); err == nil || !strings.Contains(err.Error(), "the token was not sent. Put the CA certificate of the cluster in "+o.CAFile) {
			t.Errorf("with a wrong CA: %v", err)
		}
		key := must(pki.NewKey())
		s.install(func(d pki.Dir) error { return pki.WriteKey(d.Node().Key, key) }, must(ca.SignClientNode(key.Public(), "web-2", nil, time.Now(), time.Hour)), []*pki.CA{ca})
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if _, err := Start(ctx, s.image(ca)); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("with a client node in place of a server: %v", err)
		}
		if n := s.tokens.Load(); n != 0 {
			t.Errorf("the token was sent %d times", n)
		}
	})
}

func TestRestart(t *testing.T) {
	withServer(t, func(t *testing.T, s *server, ca *pki.CA) {
		o, issuer := s.image(ca), s.issuer.Swap(nil)
		time.AfterFunc(time.Minute, func() { s.issuer.Store(issuer) })
		first := must(Start(t.Context(), o))

		s.issuer.Store(nil)
		if again := must(Start(t.Context(), o)); !again.Current().Leaf.Equal(first.Current().Leaf) {
			t.Error("without a server, the node did not start with its certificate")
		}
		s.issuer.Store(issuer)
		time.Sleep(2 * time.Hour)
		if again := must(Start(t.Context(), o)); again.KeyID() != first.KeyID() || time.Now().After(again.Current().Leaf.NotAfter) {
			t.Error("the expired certificate was not renewed with the same key")
		}
		if err := os.WriteFile(o.Dir.CA(), []byte("damaged"), 0o600); err != nil {
			t.Fatal(err)
		}
		o.Node = "web-2"
		if clone := must(Start(t.Context(), o)); clone.KeyID() == first.KeyID() {
			t.Error("a machine with a cloned disk kept the key")
		}
	})
}
