// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"encoding/binary"
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/wire"
)

// ResultCode classifies a command's outcome. The values are part of the wire protocol and of snapshots, so never
// renumber one.
type ResultCode byte

const (
	// CodeOK means that the command was applied. Result.OK reports whether its condition held.
	CodeOK ResultCode = 0
	// CodeUnknownSetting means that a setting does not exist at the partition's level.
	CodeUnknownSetting ResultCode = 1
	// CodeBadValue means that a setting's value is malformed or out of range.
	CodeBadValue ResultCode = 2
	// CodeExpired means that a retry arrived after its result was dropped. The retry is not applied, and the outcome of
	// the first attempt is unknown.
	CodeExpired ResultCode = 3
	// CodeNoLoad means that a load or a stage is not in progress, or does not match the command.
	CodeNoLoad ResultCode = 4
	// CodeNoSession means that the session of a lock does not exist.
	CodeNoSession ResultCode = 5
	// CodeDelayed means that the leader rejected a lock because of a lock delay, without appending it to the log. It is
	// only sent between servers, and never stored.
	CodeDelayed ResultCode = 6
	// CodeNoCheck means that a check of a new session is missing or critical.
	CodeNoCheck ResultCode = 7
	// CodeNoHistory means that the history is disabled, or does not cover a restore of keys.
	CodeNoHistory ResultCode = 8
	// CodeChanged means that a restore of keys would touch a key that has changed since its diff. The message is that key.
	CodeChanged ResultCode = 9
	// CodeLocked is like CodeChanged, for a key that a session holds.
	CodeLocked ResultCode = 10
)

// Result is the outcome of one command.
type Result struct {
	// Index is the partition's index after the command, and the ModifyIndex of the keys that it wrote.
	Index uint64
	// OK is false if a condition did not hold (OpCAS, OpDeleteCAS) or the command was rejected.
	OK   bool
	Code ResultCode
	// Message explains a rejection to the user. For a transaction, it holds the input of DecodeTxnResult.
	Message string
}

// AppendResult appends the result's encoding:
//
//	uv index │ 1 ok │ 1 code │ str message
func AppendResult(dst []byte, r *Result) []byte {
	dst = binary.AppendUvarint(dst, r.Index)
	dst = wire.AppendBool(dst, r.OK)
	dst = append(dst, byte(r.Code))
	return wire.AppendString(dst, r.Message)
}

// DecodeResult decodes the first result of b and returns what follows it.
func DecodeResult(b []byte) (Result, []byte, error) {
	r := wire.Reader{Rest: b}
	res := Result{Index: r.Uvarint(), OK: r.Bool(), Code: ResultCode(r.Byte()), Message: string(r.Bytes())}
	if r.Failed {
		return Result{}, nil, fmt.Errorf("%w: malformed result", ErrCorrupt)
	}
	return res, r.Rest, nil
}
