// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operator

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
)

// printAuthorities prints a line about the servers that sign for auto_encrypt with an authority of their own.
func printAuthorities(out io.Writer, nodes []nodeStatus) error {
	var all []string
	for _, n := range responses(nodes) {
		if n != nil && n.Authority != nil {
			all = append(all, fmt.Sprintf("%s (%.8s, until %s)", n.Node, n.Authority.ID, n.Authority.ExpiresAt.UTC().Format(time.DateOnly)))
		}
	}
	if len(all) == 0 {
		return nil
	}
	_, err := fmt.Fprintf(out, "\nenrollment authorities: %s\n", printable.Line(strings.Join(all, ", ")))
	return err
}
