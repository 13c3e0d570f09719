// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build !linux

package redirect

import "errors"

var errNotLinux = errors.New("it requires Linux")

func listSockets() ([]socket, error) { return nil, errNotLinux }

func closeSocket(socketID, func(socket) bool) (bool, error) { return false, errNotLinux }

func listFlows(func(flow) bool) ([]flow, error) { return nil, errNotLinux }
