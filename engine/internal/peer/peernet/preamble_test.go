// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"bufio"
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/lineage"
)

func TestPreamble(t *testing.T) {
	want := preamble{kind: KindForward, clusterID: "c", partition: "p2", from: strings.Repeat("a", 255), to: "", lineage: lineage.Bootstrap("x", "y")}
	b, err := want.encode()
	if err != nil {
		t.Fatal(err)
	}
	got, err := readPreamble(bytes.NewReader(append(b, "raft's"...)))
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got, cmp.AllowUnexported(preamble{})); diff != "" {
		t.Error(diff)
	}
	for at, what := range map[int]string{0: "magic", 4: "version"} {
		bad := bytes.Clone(b)
		bad[at]++
		if _, err := readPreamble(bytes.NewReader(bad)); !errors.Is(err, errHandshake) {
			t.Errorf("another %s: %v", what, err)
		}
	}
}

func FuzzWire(f *testing.F) {
	hello, _ := (&preamble{kind: KindHello, clusterID: "c", from: "a", to: "b"}).encode()
	frame := append(BeginFrame(nil), "item"...)
	SealFrame(frame)
	f.Add(hello)
	f.Add(frame)
	f.Fuzz(func(t *testing.T, data []byte) {
		if items, err := ReadFrame(bufio.NewReader(bytes.NewReader(data)), nil); err == nil && !bytes.HasPrefix(data[FrameHeader:], items) {
			t.Errorf("the frame %x has the items %x", data, items)
		}
		_ = ReadMessage(bytes.NewReader(data), new(struct{ Node string })) // must not panic
		if p, err := readPreamble(bytes.NewReader(data)); err == nil {
			if _, err := p.encode(); err != nil {
				t.Errorf("%+v cannot be encoded again: %v", p, err)
			}
		}
	})
}
