// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package keylist decides which names a list of keys returns. Every read path passes its keys through a Listing: the state
// machine's scan, the filter of a streamed list, a server's shared lists and pages, and a client node's view. The paths differ
// only in where their keys come from.
//
// A folder is a key that is truncated after the first separator that follows the prefix. It stands for all keys that start with
// it. Unreadable keys are removed before that, so a folder is listed only if it contains a readable key.
package keylist

import "strings"

// An Outcome is what one key contributes to a list.
type Outcome uint8

const (
	// Listed means that the key adds a name: its own, or that of its folder.
	Listed Outcome = iota
	// Covered means that the key's folder is already listed.
	Covered
	// Hidden means that the caller may not read the key.
	Hidden
)

// A Listing is one pass over the keys with a prefix. It is not safe for concurrent use.
type Listing struct {
	Prefix string
	// Separator is empty if no key is truncated.
	Separator string
	// Readable reports whether the caller may read a key. If it is nil, every key is readable.
	Readable func(key string) bool

	// folder is the folder of the last readable key, if that has one. The keys of a folder are adjacent, so earlier folders
	// cannot occur again.
	folder string
}

// Add takes the next key, and returns the name under which it appears unless it is hidden. Keys must be added in ascending order.
func (l *Listing) Add(key string) (name string, _ Outcome) {
	if l.Readable != nil && !l.Readable(key) {
		return "", Hidden
	}
	if l.Separator == "" {
		return key, Listed
	}
	if l.InFolder() && strings.HasPrefix(key, l.folder) {
		return l.folder, Covered
	}
	l.folder = l.FolderOf(key)
	if l.InFolder() {
		return l.folder, Listed
	}
	return key, Listed
}

// InFolder reports whether the last name that Add has returned is a folder.
func (l *Listing) InFolder() bool { return l.folder != "" }

// Covers reports whether a key is in that folder. It lets a caller skip the key without converting it to a string.
func (l *Listing) Covers(key []byte) bool {
	return l.InFolder() && len(key) >= len(l.folder) && string(key[:len(l.folder)]) == l.folder
}

// FolderOf returns the folder of any key, or the empty string if it has none.
func (l *Listing) FolderOf(key string) string {
	rest, ok := strings.CutPrefix(key, l.Prefix)
	if !ok || l.Separator == "" {
		return ""
	}
	i := strings.Index(rest, l.Separator)
	if i < 0 {
		return ""
	}
	return key[:len(l.Prefix)+i+len(l.Separator)]
}
