// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operator

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// printKVHistory prints a line about the history of keys for each partition that has a leader.
func printKVHistory(out io.Writer, nodes []nodeStatus) error {
	var lines strings.Builder
	for _, n := range responses(nodes) {
		if n == nil {
			continue
		}
		partitions := n.Partitions()
		for _, p := range partitions {
			h, name := p.KVHistory, "key history"
			if p.State != "Leader" {
				continue
			}
			if len(partitions) > 1 {
				name += " of " + p.Name
			}
			if h == nil {
				fmt.Fprintf(&lines, "%s: off, so changes of keys cannot be undone (see the setting %s)\n", name, settings.History)
				continue
			}
			fmt.Fprintf(&lines, "%s: %s of %s, since %s\n", name, command.FormatBytes(h.Bytes), command.FormatBytes(h.LimitBytes), h.Since.Format(time.RFC3339))
		}
	}
	if lines.Len() == 0 {
		return nil
	}
	_, err := io.WriteString(out, "\n"+lines.String())
	return err
}
