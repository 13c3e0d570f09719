// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package checked encodes JSON objects with a checksum as their last member:
//
//	{"version":1,…,"crc32c":"1a2b3c4d"}
//
// The checksum covers all bytes before the comma. Earlier versions ignore the member, and what they wrote is accepted
// without it.
package checked

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
)

// ErrChecksum is returned for an object that was changed after it was written.
var ErrChecksum = errors.New("the file is corrupt or was edited: it does not match its checksum")

const (
	member        = `,"crc32c":"`
	trailerLength = len(member + `00000000"}`)
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func trailer(body []byte) []byte {
	return fmt.Appendf(nil, member+`%08x"}`, crc32.Checksum(body, castagnoli))
}

// Marshal is like json.Marshal, for a value that is encoded as an object with at least one member.
func Marshal(v any) ([]byte, error) {
	data, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	body, ok := bytes.CutSuffix(data, []byte("}"))
	if !ok || len(body) < 2 {
		return nil, fmt.Errorf("%T is not encoded as an object with members", v)
	}
	return append(body, trailer(body)...), nil
}

// Unmarshal is like json.Unmarshal, but first verifies the checksum if the object has one.
func Unmarshal(data []byte, v any) error {
	data = bytes.TrimSpace(data)
	if at := len(data) - trailerLength; at > 0 && bytes.HasPrefix(data[at:], []byte(member)) && !bytes.Equal(data[at:], trailer(data[:at])) {
		return ErrChecksum
	}
	return json.Unmarshal(data, v)
}
