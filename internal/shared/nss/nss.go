// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package nss looks up the users and groups of this machine. Without cgo, package os/user reads only /etc/passwd and
// /etc/group, so it misses the accounts of OS Login, LDAP and other NSS modules. This package then queries getent.
package nss

import (
	"context"
	"os/exec"
	"os/user"
	"strings"
	"time"
)

// Lookup is like user.Lookup.
func Lookup(name string) (*user.User, error) {
	u, err := user.Lookup(name)
	if err == nil {
		return u, nil
	}
	if found := passwd(name); found != nil && found.Username == name {
		return found, nil
	}
	return nil, err
}

// LookupID is like user.LookupId.
func LookupID(uid string) (*user.User, error) {
	u, err := user.LookupId(uid)
	if err == nil {
		return u, nil
	}
	if found := passwd(uid); found != nil && found.Uid == uid {
		return found, nil
	}
	return nil, err
}

// passwd returns the user that getent finds for a name or an ID, or nil.
func passwd(key string) *user.User {
	f := getent("passwd", key)
	if len(f) != 7 {
		return nil
	}
	return &user.User{Username: f[0], Uid: f[2], Gid: f[3], HomeDir: f[5]}
}

// LookupGroup is like user.LookupGroup.
func LookupGroup(name string) (*user.Group, error) {
	g, err := user.LookupGroup(name)
	if err == nil {
		return g, nil
	}
	if f := getent("group", name); len(f) == 4 && f[0] == name {
		return &user.Group{Name: f[0], Gid: f[2]}, nil
	}
	return nil, err
}

// getent returns the fields of an entry, or nil if it does not exist or getent fails.
func getent(database, key string) []string {
	const timeout = 10 * time.Second // a directory server may not respond
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, "getent", "--", database, key).Output()
	if err != nil {
		return nil
	}
	return strings.Split(strings.TrimSpace(string(out)), ":")
}
