// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"net/rpc"
	"sync"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/yamux"
)

// An agent of Consul retries a read for up to consulHold, after a random pause of about a sixteenth of that.
const consulHold = 7 * time.Second

var consulCodec = new(codec.MsgpackHandle)

// keyAgents simulates how Consul's agents read keys: a node has one TLS connection to a server, with a yamux stream for each
// concurrent call of KVS.Get. Streams are reused.
func (consul) keyAgents(t *trial) (startAgent, error) {
	config, err := consulClientTLS(t)
	return func(i int, token string) (keyAgent, error) {
		return &consulAgent{servers: t.serverAddresses(), source: hostAddress(i), next: i, tls: config, token: token, stale: t.staleKeys}, nil
	}, err
}

type consulAgent struct {
	servers []string
	source  net.Addr
	tls     *tls.Config
	token   string
	stale   bool

	mu      sync.Mutex // guards the fields below
	next    int        // selects the server of the next connection
	session *yamux.Session
	idle    []*consulStream
}

type consulStream struct {
	out     *bufio.Writer
	encoder *codec.Encoder
	decoder *codec.Decoder
}

func (a *consulAgent) Watch(ctx context.Context, key string, after uint64) (uint64, error) {
	var failed time.Time
	for {
		index, err := a.get(ctx, key, after)
		if failed.IsZero() {
			failed = time.Now()
		}
		if err == nil || errors.Is(err, errWrong) || ctx.Err() != nil || time.Since(failed) > consulHold {
			return index, err
		}
		_ = sleep(ctx, rand.N(consulHold/16)) // the next attempt notices a cancellation
	}
}

func (a *consulAgent) get(ctx context.Context, key string, after uint64) (uint64, error) {
	s, err := a.stream(ctx)
	if err != nil {
		return 0, err
	}
	query := object{"Datacenter": "dc1", "Key": key, "Token": a.token, "AllowStale": a.stale, "MinQueryIndex": after}
	err = errors.Join(s.encoder.Encode(&rpc.Request{ServiceMethod: "KVS.Get"}), s.encoder.Encode(query), s.out.Flush())
	if err != nil {
		return 0, err
	}
	var header rpc.Response
	var reply struct {
		Index   uint64
		Entries []struct{ Key string }
	}
	err = errors.Join(s.decoder.Decode(&header), s.decoder.Decode(&reply))
	if err != nil {
		return 0, err
	}
	a.mu.Lock()
	a.idle = append(a.idle, s)
	a.mu.Unlock()
	switch {
	case header.Error != "":
		return 0, errors.New(header.Error)
	case len(reply.Entries) != 1 || reply.Entries[0].Key != key:
		return 0, wrongf("got %v for the key %s", reply.Entries, key)
	}
	return reply.Index, nil
}

// stream returns an unused stream. After a failure of the connection, that is one to another server.
func (a *consulAgent) stream(ctx context.Context) (*consulStream, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.session == nil || a.session.IsClosed() {
		session, err := a.connect(ctx, a.servers[a.next%len(a.servers)])
		a.next += 1 + rand.N(len(a.servers)-1)
		if err != nil {
			return nil, err
		}
		a.session = session
		a.idle = nil
	}
	if len(a.idle) > 0 {
		s := a.idle[0]
		a.idle = a.idle[1:]
		return s, nil
	}
	conn, err := a.session.Open()
	if err != nil {
		return nil, err
	}
	out := bufio.NewWriterSize(conn, 512)
	return &consulStream{out, codec.NewEncoder(out, consulCodec), codec.NewDecoder(bufio.NewReaderSize(conn, 512), consulCodec)}, nil
}

func (a *consulAgent) connect(ctx context.Context, address string) (*yamux.Session, error) {
	dialer := net.Dialer{LocalAddr: a.source}
	raw, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	conn := tls.Client(raw, a.tls)
	_, err = raw.Write([]byte{consulTLS})
	if err == nil {
		err = conn.HandshakeContext(ctx)
	}
	if err == nil {
		_, err = conn.Write([]byte{consulMultiplex})
	}
	if err != nil {
		return nil, errors.Join(err, raw.Close())
	}
	config := yamux.DefaultConfig()
	config.LogOutput = io.Discard
	return yamux.Client(conn, config)
}

func (a *consulAgent) Close() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.session != nil {
		_ = a.session.Close() // it only interrupts the calls
	}
}
