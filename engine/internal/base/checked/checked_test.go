// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package checked

import (
	"bytes"
	"encoding/json"
	"testing"
)

type service struct {
	Name string `json:"name"`
	Port int    `json:"port"`
}

func TestNoFlippedBitChangesTheValue(t *testing.T) {
	want := service{"web", 8080}
	data, err := Marshal(want)
	if err != nil {
		t.Fatal(err)
	}
	for bit := range 8 * len(data) {
		flipped := bytes.Clone(data)
		flipped[bit/8] ^= 1 << (bit % 8)
		var got service
		if err := Unmarshal(flipped, &got); err == nil && got != want {
			t.Errorf("%q was read as %+v", flipped, got)
		}
	}
}

func TestCompatibleWithPlainJSON(t *testing.T) {
	want := service{"web", 8080}
	plain, _ := json.Marshal(want)
	withChecksum, _ := Marshal(want)
	var upgraded, downgraded service
	if err := Unmarshal(plain, &upgraded); err != nil || upgraded != want {
		t.Errorf("without a checksum: %+v, %v", upgraded, err)
	}
	if err := json.Unmarshal(withChecksum, &downgraded); err != nil || downgraded != want {
		t.Errorf("read as plain JSON: %+v, %v", downgraded, err)
	}
}

func FuzzUnmarshal(f *testing.F) {
	seed, _ := Marshal(service{"web", 8080})
	f.Add(seed)
	f.Fuzz(func(t *testing.T, data []byte) {
		var read, again service
		if Unmarshal(data, &read) != nil {
			return
		}
		written, err := Marshal(read)
		if err != nil || Unmarshal(written, &again) != nil || again != read {
			t.Errorf("%+v became %+v (%v)", read, again, err)
		}
	})
}
