// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package evict limits the size of a map that serves as a cache. Clearing a full one instead would make all its users pay for
// one new entry.
package evict

// sampleSize is the number of entries among which Put chooses the one to evict.
const sampleSize = 16

// Put sets an entry, and returns the map, which it creates if m is nil. If the map would exceed limit, Put first deletes the
// entry of a random sample that sorts first by before, or any entry if before is nil.
func Put[K comparable, V any](m map[K]V, key K, value V, limit int, before func(a, b V) bool) map[K]V {
	if m == nil {
		m = map[K]V{}
	}
	if _, exists := m[key]; !exists && len(m) >= limit {
		delete(m, victim(m, before))
	}
	m[key] = value
	return m
}

func victim[K comparable, V any](m map[K]V, before func(a, b V) bool) (chosen K) {
	sampled := 0
	for key, value := range m {
		if sampled == 0 || before(value, m[chosen]) {
			chosen = key
		}
		sampled++
		if before == nil || sampled == sampleSize {
			break
		}
	}
	return chosen
}
