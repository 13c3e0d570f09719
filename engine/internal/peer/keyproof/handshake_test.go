// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package keyproof

import (
	"bytes"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"io"
	"net"
	"testing"
)

func ring(keys ...string) (all [][]byte) {
	for _, key := range keys {
		all = append(all, []byte(key))
	}
	return all
}

func pipe(t *testing.T) (caller, acceptor net.Conn) {
	caller, acceptor = net.Pipe()
	t.Cleanup(func() { _, _ = caller.Close(), acceptor.Close() })
	return caller, acceptor
}

func admitAll(*tls.ClientHelloInfo) error { return nil }

// accept runs an acceptor, and returns its result.
func accept(t *testing.T, raw net.Conn, keys [][]byte) <-chan error {
	result := make(chan error, 1)
	go func() {
		_, err := NewAcceptor(admitAll).Accept(t.Context(), raw, keys)
		result <- err
	}()
	return result
}

func TestHandshake(t *testing.T) {
	for name, tc := range map[string]struct {
		caller, acceptor [][]byte
		want             error
	}{
		"the same key":            {ring("k"), ring("k"), nil},
		"different primary keys":  {ring("new", "old"), ring("old", "new"), nil},
		"the caller is behind":    {ring("old"), ring("new", "old"), nil},
		"the acceptor is behind":  {ring("new", "old"), ring("old"), nil},
		"another key":             {ring("other"), ring("new", "old"), ErrOtherKey},
		"a caller without keys":   {nil, ring("k"), ErrOtherKey},
		"both ends without a key": {nil, nil, ErrOtherKey},
	} {
		near, far := pipe(t)
		accepted := accept(t, far, tc.acceptor)
		_, called := Call(t.Context(), near, tc.caller)
		if err := <-accepted; !errors.Is(err, tc.want) || !errors.Is(called, tc.want) {
			t.Errorf("%s: the caller got %v, and the acceptor %v; want %v", name, called, err, tc.want)
		}
	}
}

// A proof holds for one session and one direction. The test fails if Sum omits either.
func TestProofIsNotTransferable(t *testing.T) {
	keys := ring("k")
	// standIn returns a session with a caller that has the key, the caller's proof, and its result.
	standIn := func() (*tls.Conn, []byte, <-chan error) {
		near, far := pipe(t)
		called := make(chan error, 1)
		go func() {
			_, err := Call(t.Context(), near, keys)
			called <- err
		}()
		cfg, err := NewAcceptor(admitAll).config()
		if err != nil {
			t.Fatal(err)
		}
		conn, message := tls.Server(far, cfg), make([]byte, 1+proofSize)
		if _, err := io.ReadFull(conn, message); err != nil {
			t.Fatal(err)
		}
		return conn, message, called
	}
	conn, message, called := standIn()
	if _, err := conn.Write(message); err != nil {
		t.Fatal(err)
	}
	if err := <-called; !errors.Is(err, ErrOtherKey) {
		t.Errorf("a caller that receives its own proof: %v", err)
	}

	near, far := pipe(t)
	accepted := accept(t, far, keys)
	cfg := newConfig()
	cfg.InsecureSkipVerify = true
	second := tls.Client(near, cfg)
	if _, err := second.Write(message); err != nil {
		t.Fatal(err)
	}
	_, _ = second.Read(make([]byte, 1+proofSize)) // the acceptor's result is checked
	if err := <-accepted; !errors.Is(err, ErrOtherKey) {
		t.Errorf("an acceptor that receives the proof of another session: %v", err)
	}
}

// Datacenters of the previous release send this value.
func TestReleasedWANProof(t *testing.T) {
	const want = "157e5f921b472c7f5c270a3fa6c1724398278bb5dc308259afe0476959f63501"
	if got := hex.EncodeToString(Sum([]byte("k"), WANRequest, nil)); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func FuzzReadProofs(f *testing.F) {
	keys, secret := ring("k"), []byte("secret")
	proof := Sum(keys[0], ofCaller, secret)
	f.Add(append([]byte{1}, proof...))
	f.Add(append([]byte{2}, proof...))
	f.Add([]byte{0})
	f.Fuzz(func(t *testing.T, message []byte) {
		r := bytes.NewReader(message)
		if _, err := readProofs(r, keys, ofCaller, secret); err != nil {
			return
		}
		read := message[:len(message)-r.Len()]
		if !bytes.Contains(read, proof) || len(read) != 1+int(message[0])*proofSize {
			t.Errorf("accepted %x", read)
		}
	})
}
