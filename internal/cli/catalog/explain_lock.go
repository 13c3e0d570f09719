// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package catalog

import (
	"cmp"
	"io"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/shell"
)

func printLock(out io.Writer, e *api.LockExplanation) {
	switch {
	case e.Limit > 0:
		printable.Fprintf(out, "%s is a semaphore: %d of %s held, %d waiting\n", e.Key, len(e.Holders), command.Count(e.Limit, "slot"), e.Waiting)
	case len(e.Holders) > 0:
		printable.Fprintf(out, "%s is locked (lock index %d)\n", e.Key, e.LockIndex)
	case e.Exists:
		printable.Fprintf(out, "%s is not locked\n", e.Key)
	default:
		printable.Fprintf(out, "%s is not locked, and does not exist\n", e.Key)
	}
	for _, h := range e.Holders {
		printHolder(out, &h)
	}
	if e.Delay > 0 {
		printable.Fprintf(out, "\nNo client can acquire it yet: a lock delay of %v started when its last holder lost it.\n", e.Delay)
	}
	if loss := e.LastLoss; loss != nil {
		by := ""
		if loss.Author != nil {
			by = " (by " + loss.Author.String() + ")"
		}
		printable.Fprintf(out, "\nLast loss, at %s: %s%s\n", formatTime(loss.At), loss.Summary, by)
		printable.Fprintf(out, "Releases are not recorded, so later holders may have released the lock normally.\n")
	}
	if e.Incomplete != "" {
		printable.Fprintf(out, "\nNote: %s\n", e.Incomplete)
	}
}

func printHolder(out io.Writer, h *api.LockHolder) {
	since := "unknown"
	if !h.Since.IsZero() {
		since = formatTime(h.Since)
	}
	printable.Fprintf(out, "\nSession:     %s\nHeld since:  %s\n", h.ID, since)
	s := h.Session
	if s == nil {
		printable.Fprintf(out, "Details:     hidden, because they need session:read on its node\n")
		return
	}
	checks := append([]string{}, s.NodeChecks...)
	for _, c := range s.ServiceChecks {
		checks = append(checks, c.ID)
	}
	printable.Fprintf(out, "Name:        %s\nNode:        %s\n", command.OrDash(s.Name), s.Node)
	printable.Fprintf(out, "TTL:         %s\nChecks:      %s\n", cmp.Or(s.TTL, "none"), cmp.Or(strings.Join(checks, ", "), "none"))
	printable.Fprintf(out, "Lock delay:  %v\n", s.LockDelay)
	if s.TTL == "" && len(checks) == 0 {
		printable.Fprintf(out, "             It never expires. If its client is gone, run holdfast session destroy %s\n", shell.Operand(h.ID))
	}
}
