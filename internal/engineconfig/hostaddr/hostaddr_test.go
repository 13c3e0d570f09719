// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package hostaddr

import (
	"net"
	"strings"
	"testing"

	"github.com/hashicorp/go-sockaddr"
)

// hostOf returns a host with a list of INTERFACE=ADDRESS, whose default route uses eth0.
func hostOf(list string) Host {
	h := Host{Default: "eth0"}
	for entry := range strings.FieldsSeq("lo=127.0.0.1/8 eth0=fe80::1/64 " + list) {
		name, address, _ := strings.Cut(entry, "=")
		h.Addresses = append(h.Addresses, sockaddr.IfAddr{SockAddr: sockaddr.MustIPAddr(address), Interface: net.Interface{Name: name, Flags: net.FlagUp}})
	}
	return h
}

const withBridge = "docker0=172.17.0.1/16 eth0=10.128.0.5/20 eth0=fd00::5/64"

func TestAdvertised(t *testing.T) {
	for _, tc := range []struct{ host, bind, want string }{
		{withBridge, "0.0.0.0", "10.128.0.5"},
		{withBridge, "::", "fd00::5"},
		{"docker0=172.17.0.1/16 eth0=fd00::5/64", "0.0.0.0", "fd00::5"},
		{"eth0=10.0.0.1/8", "::", "10.0.0.1"},
		{"eth0=11.0.0.1/8 eth1=10.0.0.1/8", "0.0.0.0", "10.0.0.1"},
		{"eth1=10.0.0.1/8 eth2=192.168.0.1/24", "0.0.0.0", ""},
		{"", "0.0.0.0", ""},
	} {
		got, err := hostOf(tc.host).Advertised(tc.bind)
		if got != tc.want || (err != nil) != (tc.want == "") {
			t.Errorf("%+v: got %q, %v", tc, got, err)
		}
	}
}

func TestTemplatesFollowTheDefaultRoute(t *testing.T) {
	t.Setenv("PATH", "")
	for text, want := range map[string]string{
		`{{ GetPrivateIP }}`: "10.128.0.5",
		`{{ GetPublicIP }}`:  "11.0.0.1",
		`{{ GetDefaultInterfaces | include "type" "IPv4" | attr "address" }}`: "10.128.0.5",
		`{{ GetPrivateInterfaces | sort "type,-default" | attr "address" }}`:  "172.17.0.1",
	} {
		if got, err := hostOf(withBridge + " eth1=11.0.0.1/8").Expand(text); got != want {
			t.Errorf("%s: got %q, %v, want %q", text, got, err, want)
		}
	}
}

func TestDefaultRoute(t *testing.T) {
	const ipv4 = `Iface Destination Gateway Flags RefCnt Use Metric Mask MTU Window IRTT
tun0 00000000 0100080A 0003 0 0 0 00000080 0 0 0
wlan0 00000000 0100A8C0 0003 0 0 600 00000000 0 0 0
eth0 00000000 0100800A 0003 0 0 100 00000000 0 0 0
`
	const ipv6 = `0 00 0 00 0 00000001 00000001 00000000 00200200 lo
0 00 0 00 1 00000400 00000001 00000000 00000003 eth1
`
	if got := ipv4Routes.defaultIn(ipv4) + " " + ipv6Routes.defaultIn(ipv6); got != "eth0 eth1" {
		t.Errorf("the interfaces are %q", got)
	}
}
