// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package hostaddr

import (
	"cmp"
	"math"
	"os"
	"runtime"
	"strconv"
	"strings"

	"github.com/hashicorp/go-sockaddr"
)

// A routeTable is a file of Linux with one route per line, and the indexes of its columns.
type routeTable struct {
	path                 string
	device, mask, metric int
	metricBase           int
}

var (
	ipv4Routes = routeTable{path: "/proc/net/route", device: 0, mask: 7, metric: 6, metricBase: 10}
	ipv6Routes = routeTable{path: "/proc/net/ipv6_route", device: 9, mask: 1, metric: 5, metricBase: 16}
)

func defaultInterface() string {
	if runtime.GOOS == "linux" {
		return cmp.Or(ipv4Routes.read(), ipv6Routes.read())
	}
	all, err := sockaddr.GetDefaultInterfaces() // it runs a program that is part of those systems
	if err != nil || len(all) == 0 {
		return ""
	}
	return all[0].Name
}

func (t routeTable) read() string {
	text, _ := os.ReadFile(t.path) // a disabled family has no file, and no route
	return t.defaultIn(string(text))
}

// defaultIn returns the interface of the default route with the lowest metric.
func (t routeTable) defaultIn(text string) (device string) {
	lowest := uint64(math.MaxUint64)
	for line := range strings.Lines(text) {
		fields := strings.Fields(line)
		if len(fields) <= max(t.device, t.mask) || strings.Trim(fields[t.mask], "0") != "" {
			continue
		}
		unreachable := fields[t.device] == "lo" || fields[t.device] == "*"
		metric, err := strconv.ParseUint(fields[t.metric], t.metricBase, 32)
		if err == nil && !unreachable && metric < lowest {
			lowest = metric
			device = fields[t.device]
		}
	}
	return device
}
