// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/bootstrap"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/frontend"
)

var (
	// ErrCopy is returned by Start if a server is running elsewhere on a store with the same ID. Wait returns it if
	// another server has seen both running.
	ErrCopy = peernet.ErrCopy
	// ErrNameInUse is returned by CheckName.
	ErrNameInUse = errors.New("the name is in use")
)

// CheckName returns ErrNameInUse if a server of cfg's cluster is running elsewhere under its name. It is for a server whose
// stores belong to no cluster yet, and must precede their creation. It opens no listener.
func CheckName(ctx context.Context, cfg Config) error {
	cfg.setDefaults()
	if twin := findTwin(ctx, cfg, "", nil); twin != "" {
		return fmt.Errorf("%w: this would be server %s, which is already running at %s", ErrNameInUse, cfg.Node, twin)
	}
	return ctx.Err()
}

// refuseTwin returns ErrCopy if this server is already running elsewhere.
func (n *Node) refuseTwin(ctx context.Context) error {
	if twin := findTwin(ctx, n.cfg, n.stores.ID(), n.former); twin != "" {
		return fmt.Errorf("%w: %s is a store of server %s, which is already running at %s", ErrCopy, n.cfg.Stores[0].Path, n.cfg.Node, twin)
	}
	return nil
}

// findTwin calls bootstrap.FindTwin with the saved and the configured servers.
func findTwin(ctx context.Context, cfg Config, storeID string, saved []Server) string {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	cfg.Network = impatientNetwork{cfg.Network}
	front := frontend.New(cfg.frontend())
	defer front.Close()
	self := cfg.discovery()
	self.StoreID = storeID
	return bootstrap.FindTwin(ctx, front.Mux(), self, cfg.ClusterID, slices.Concat(saved, cfg.Servers), cfg.joinAddresses)
}

// twinConnectTimeout is how long a machine that is down delays a start. It allows for one retransmission.
const twinConnectTimeout = 1500 * time.Millisecond

// An impatientNetwork connects within twinConnectTimeout. A busy server that has accepted keeps its time for the handshake.
type impatientNetwork struct{ Network }

// Dial implements Network.
func (n impatientNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, twinConnectTimeout)
	defer cancel()
	return n.Network.Dial(ctx, address)
}
