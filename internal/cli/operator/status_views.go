// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operator

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
)

// printViews writes a line for each client node that holds views, and for each server that updates some.
func printViews(out io.Writer, nodes []nodeStatus) error {
	var text strings.Builder
	for _, n := range nodes {
		switch {
		case n.NodeStores == nil || n.Views == nil:
		case n.Views.Connections > 0:
			fmt.Fprintf(&text, "views served by %s: %d (client nodes: %d%s)\n", n.Name, n.Views.Subscriptions, n.Views.Connections,
				keyViews(n.Views.Keys))
		default:
			fmt.Fprintf(&text, "views held by %s: %d (%s%s), updated by %s\n", n.Name, n.Views.Held, command.FormatBytes(n.Views.Bytes),
				keyViews(n.Views.Keys), cmp.Or(n.Views.Server, "no server, so they may be outdated"))
		}
	}
	if text.Len() == 0 {
		return nil
	}
	_, err := io.WriteString(out, "\n"+text.String())
	return err
}

func keyViews(count int) string {
	if count == 0 {
		return ""
	}
	return fmt.Sprintf("; views of keys: %d", count)
}
