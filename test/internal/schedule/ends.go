// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package schedule

// Both returns a function that ends two faults.
func Both(a, b func()) func() {
	return func() {
		a()
		b()
	}
}

// OnEach starts a fault on several servers.
func OnEach[S any](servers []S, begin func(S) (end func())) (end func()) {
	end = func() {}
	for _, s := range servers {
		end = Both(end, begin(s))
	}
	return end
}
