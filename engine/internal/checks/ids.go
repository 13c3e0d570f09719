// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package checks

import "fmt"

// SameID reports whether two names or IDs select the same entry of the catalog, which ignores the case of ASCII letters only.
func SameID(a, b string) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range len(a) {
		if x, y := a[i]|0x20, b[i]|0x20; a[i] != b[i] && (x != y || x < 'a' || x > 'z') {
			return false
		}
	}
	return true
}

// CheckID returns the ID that AddService gives to the i-th check of a service.
func CheckID(service string, defs []Definition, i int) string {
	switch {
	case defs[i].CheckID != "":
		return defs[i].CheckID
	case len(defs) > 1:
		return fmt.Sprintf("service:%s:%d", service, i+1)
	}
	return "service:" + service
}

// MaintenanceOf reports whether a check ID is reserved for the maintenance mode of a service, or of the node if service is empty.
func MaintenanceOf(check string) (service string, ok bool) {
	if n := len(serviceMaintenance); len(check) > n && SameID(check[:n], serviceMaintenance) {
		return check[n:], true
	}
	return "", SameID(check, nodeMaintenance)
}
