// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package statefile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
)

// An Encoding is the way in which a file spells its JSON object.
type Encoding int

// The encodings. A checksum is the last member of the object, and covers all bytes before its comma:
//
//	{"version":1,…,"crc32c":"1a2b3c4d"}
//
// An object without that member is accepted, because releases before 0.3.0 wrote none, and an operator who edits a file
// removes it.
const (
	Indented    Encoding = iota // indented by two spaces, with a final newline
	Line                        // compact, with a final newline
	Checked                     // compact, with a checksum
	CheckedLine                 // compact, with a checksum and a final newline
)

var errChecksum = errors.New("the file is corrupt or was edited: it does not match its checksum")

const (
	member        = `,"crc32c":"`
	trailerLength = len(member + `00000000"}`)
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func trailer(body []byte) []byte {
	return fmt.Appendf(nil, member+`%08x"}`, crc32.Checksum(body, castagnoli))
}

func (e Encoding) marshal(v any) (data []byte, err error) {
	switch e {
	case Indented:
		data, err = json.MarshalIndent(v, "", "  ")
	case Line:
		data, err = json.Marshal(v)
	case Checked:
		return marshalChecked(v)
	case CheckedLine:
		data, err = marshalChecked(v)
	}
	if err != nil {
		return nil, err
	}
	return append(data, '\n'), nil
}

// marshalChecked is like json.Marshal, for a value that is encoded as an object with at least one member.
func marshalChecked(v any) ([]byte, error) {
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

// unmarshal is like json.Unmarshal, but first verifies the checksum if the object has one.
func unmarshal(data []byte, v any) error {
	data = bytes.TrimSpace(data)
	if at := len(data) - trailerLength; at > 0 && bytes.HasPrefix(data[at:], []byte(member)) && !bytes.Equal(data[at:], trailer(data[:at])) {
		return errChecksum
	}
	return json.Unmarshal(data, v)
}
