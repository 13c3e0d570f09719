// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build !peers

package cluster

import "errors"

// Etcd fails in this build, which does not link etcd's client.
func Etcd(string) (System, error) {
	return nil, errors.New("this binary has no etcd client: build it with -tags peers, as `make bench TOPOLOGY=all PEERS=1` does")
}
