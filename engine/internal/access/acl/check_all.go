// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import "fmt"

// CheckAll is MayAll with an error. For a resource without names it is Check.
func (i *Identity) CheckAll(r Resource, prefix string, a Access) error {
	switch {
	case !r.Named():
		return i.Check(r, "", a)
	case i.MayAll(r, prefix, a):
		return nil
	}
	return fmt.Errorf("%w (required for every name with this prefix)", i.Denied(r, prefix, a))
}
