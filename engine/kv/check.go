// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import "fmt"

// CheckCommand returns an error unless b is exactly one encoded command. The leader calls it before it appends bytes
// from the network to the log, where a malformed command would stop every replica. It does not copy b.
func CheckCommand(b []byte) error {
	var f frame
	rest, err := f.decode(b)
	if err == nil && len(rest) != 0 {
		err = fmt.Errorf("%w: %d bytes follow the command", ErrCorrupt, len(rest))
	}
	return err
}

// PartsOf returns the operation, key and value of an encoded command. They alias b. op is 0 if b is malformed.
func PartsOf(b []byte) (op Op, key, value []byte) {
	var f frame
	if _, err := f.decode(b); err != nil {
		return 0, nil, nil
	}
	return f.op, f.key, f.value
}

// OpOf returns the operation of an encoded command, or 0 if b is empty or truncated.
func OpOf(b []byte) Op {
	r := reader{b: b}
	r.b = r.bytes()
	return Op(r.byte())
}
