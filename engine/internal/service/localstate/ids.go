// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package localstate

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

// FoldID returns the canonical form of an ID. Two IDs have the same form if SameID reports true for them.
func FoldID(id string) string {
	b := []byte(id)
	for i, c := range b {
		if 'A' <= c && c <= 'Z' {
			b[i] = c | 0x20
		}
	}
	return string(b)
}

// sameIn returns the key of m that matches id according to SameID.
func sameIn[V any](m map[string]V, id string) (string, bool) {
	for other := range m {
		if SameID(other, id) {
			return other, true
		}
	}
	return "", false
}

// MaintenanceOf reports whether a check ID is reserved for the maintenance mode of a service, or of the node if service is empty.
func MaintenanceOf(check string) (service string, ok bool) {
	if n := len(serviceMaintenance); len(check) > n && SameID(check[:n], serviceMaintenance) {
		return check[n:], true
	}
	return "", SameID(check, nodeMaintenance)
}
