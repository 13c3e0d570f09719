// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package enrollproto

import (
	"crypto/tls"
	"errors"
	"net"
)

// ErrBusy means that a server has refused a handshake for lack of CPU time. That response is not authenticated.
var ErrBusy = errors.New("the server is busy with the handshakes of other nodes")

// IsBusy reports whether the server port has refused a handshake for lack of CPU time. That is the alert which package tls sends
// if GetConfigForClient fails, and whose type is not exported.
func IsBusy(err error) bool {
	const internalError tls.AlertError = 80
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "remote error" && op.Err.Error() == internalError.Error()
}
