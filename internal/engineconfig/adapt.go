// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"errors"
	"fmt"
	"strings"
)

// This file has the functions of the column row.adapt. Each is called only if its key is set.

// joinLocality converts Consul's block to region=R,zone=Z.
func joinLocality(_ *File, tree map[string]any) error {
	place, ok := tree["locality"].(map[string]any)
	if !ok {
		return nil
	}
	var parts []string
	for _, key := range []string{"region", "zone"} {
		if v := place[key]; v != nil && v != "" {
			parts = append(parts, key+"="+strings.ReplaceAll(fmt.Sprint(v), ",", " "))
		}
	}
	tree["locality"] = strings.Join(parts, ",")
	return nil
}

// joinRecipients converts a list to the keys separated by spaces.
func joinRecipients(_ *File, backup map[string]any) error {
	if list, ok := backup["recipients"].([]any); ok {
		backup["recipients"] = strings.TrimSuffix(fmt.Sprintln(list...), "\n")
	}
	return nil
}

// requireQuotedMode refuses a number, because parsing has lost its base.
func requireQuotedMode(_ *File, sockets map[string]any) error {
	if _, quoted := sockets["mode"].(string); !quoted && sockets["mode"] != nil {
		return errors.New(`must be a string, such as "0660"`)
	}
	return nil
}

// noteStaying records an explicit false, which the key's field cannot distinguish from an omitted key.
func noteStaying(f *File, tree map[string]any) error {
	f.StaysOnTerminate = fmt.Sprint(tree["leave_on_terminate"]) == "false"
	return nil
}

// noteLeaving does the same for skip_leave_on_interrupt.
func noteLeaving(_ *File, tree map[string]any) error {
	tree["leave_on_interrupt"] = fmt.Sprint(tree["skip_leave_on_interrupt"]) == "false"
	return nil
}

// quoteUpdateInterval accepts a bare 0, as Consul does.
func quoteUpdateInterval(_ *File, tree map[string]any) error {
	if value := tree["check_update_interval"]; value != nil {
		tree["check_update_interval"] = fmt.Sprint(value)
	}
	return nil
}

// omitDefaultBackend accepts Consul's name for an unset backend.
func omitDefaultBackend(_ *File, store map[string]any) error {
	if store["backend"] == "default" {
		store["backend"] = ""
	}
	return nil
}

// disableZeroPorts follows Consul, in which 0 disables a listener instead of selecting its default port.
func disableZeroPorts(f *File, ports map[string]any) error {
	for _, name := range []string{"http", "https"} {
		if f.likeConsul() && fmt.Sprint(ports[name]) == "0" {
			ports[name] = -1
		}
	}
	return nil
}
