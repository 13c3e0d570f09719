// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"fmt"
	"net"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/socket"
)

func listenError(what, addr, field string, err error) error {
	return fmt.Errorf("listening for %s on %s: %w: is another engine running? Stop it, or choose another %s", what, addr, err, field)
}

// portChecker returns a function that checks whether listen could open an address. A nil listen is TCP.
func portChecker(listen func(string) (net.Listener, error)) func(string) error {
	if listen == nil {
		return socket.CheckBind
	}
	return func(address string) error {
		ln, err := listen(address)
		if err != nil {
			return err
		}
		return ln.Close()
	}
}

// CheckPorts reports a port that is in use, without accepting connections on it.
func (f *Frontend) CheckPorts() error {
	cfg := &f.opts
	checkHTTP := portChecker(cfg.ListenHTTP)
	checkServer := socket.CheckBind
	if _, tcp := cfg.Network.(peernet.TCP); !tcp {
		checkServer = portChecker(cfg.Network.Listen)
	}
	if err := checkServer(cfg.ServerAddress); err != nil {
		return listenError("server RPC", cfg.ServerAddress, "ServerPort", err)
	}
	for _, a := range cfg.apiAddresses() {
		if strings.HasPrefix(a.address, UnixScheme) {
			continue
		}
		if err := checkHTTP(a.address); err != nil {
			return a.error(err)
		}
	}
	return nil
}
