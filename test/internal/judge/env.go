// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package judge

import (
	"os"
	"strconv"
	"testing"
	"time"
)

// The variables of `make fault` apply to the simulator and to real processes.

// EnvNumber returns the value of a numeric environment variable, or def if it is not set.
func EnvNumber(t *testing.T, name string, def uint64) uint64 {
	s := os.Getenv(name)
	if s == "" {
		return def
	}
	n, err := strconv.ParseUint(s, 10, 64)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return n
}

// FaultTime returns HOLDFAST_FAULT_TIME, or skips the test if it is not set.
func FaultTime(t *testing.T) time.Duration {
	if os.Getenv("HOLDFAST_FAULT_TIME") == "" {
		t.Skip("requires HOLDFAST_FAULT_TIME: run make fault")
	}
	return EnvDuration(t, "HOLDFAST_FAULT_TIME")
}

// EnvDuration returns the duration in an environment variable.
func EnvDuration(t *testing.T, variable string) time.Duration {
	d, err := time.ParseDuration(os.Getenv(variable))
	if err != nil {
		t.Fatalf("%s: %v", variable, err)
	}
	return d
}
