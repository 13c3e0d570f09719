// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package statefile

import (
	"bytes"
	"testing"
)

type service struct {
	Name string `json:"name"`
	Port int    `json:"port"`
}

func TestNoFlippedBitChangesTheValue(t *testing.T) {
	want := service{"web", 8080}
	data, err := marshalChecked(want)
	if err != nil {
		t.Fatal(err)
	}
	for bit := range 8 * len(data) {
		flipped := bytes.Clone(data)
		flipped[bit/8] ^= 1 << (bit % 8)
		var got service
		if err := unmarshal(flipped, &got); err == nil && got != want {
			t.Errorf("%q was read as %+v", flipped, got)
		}
	}
}

func FuzzUnmarshal(f *testing.F) {
	seed, _ := marshalChecked(service{"web", 8080})
	f.Add(seed)
	f.Fuzz(func(t *testing.T, data []byte) {
		var read, again service
		if unmarshal(data, &read) != nil {
			return
		}
		written, err := marshalChecked(read)
		if err != nil || unmarshal(written, &again) != nil || again != read {
			t.Errorf("%+v became %+v (%v)", read, again, err)
		}
	})
}
