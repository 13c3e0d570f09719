// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package env

import "sync"

// Object identifies a key, policy, role or token. ClusterID is empty for a cluster that is reached through endpoints.
type Object struct{ ClusterID, Kind, Name string }

// Adoptions are the existing objects that resources have adopted during this apply. A resource with create_before_destroy
// can adopt the object of the instance that it replaces, which must then not delete it.
type Adoptions struct{ objects sync.Map }

// Add records an adoption. It reports false if another resource has already adopted the object.
func (a *Adoptions) Add(o Object) bool {
	_, taken := a.objects.LoadOrStore(o, true)
	return !taken
}

// Has reports whether a resource has adopted the object.
func (a *Adoptions) Has(o Object) bool {
	_, ok := a.objects.Load(o)
	return ok
}
