// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig_test

import (
	"fmt"
	"syscall"

	"github.com/holdfastdb/terraform-provider-holdfast/test/testca"
)

// observeWAN connects two datacenters with TLS and default deny. East names only itself, so it learns of west from west.
func observeWAN(l *lab) {
	const (
		base = `client_addr = "$IP" ports { dns = $DNS serf_lan = -1 serf_wan = $OTHER } certs_dir = "$DIR/certs" encrypt = "` + gossipKey + `"
			acl { enabled = true default_policy = "deny" tokens { initial_management = "root" agent = "root" dns = "root" } } `
		server = base + `server = true bootstrap = true `
		key    = "/v1/kv/k?raw&dc=west"
	)
	east, west, client := l.newEngine(), l.newEngine(), l.newEngine()
	ca := testca.New(l, "ca")
	for e, name := range map[*engine]string{east: "server.east.consul", west: "server.west.consul", client: "client.east.consul"} {
		e.consul = true
		ca.Issue(name).Write(e.expand("$DIR/certs"))
	}
	eastWAN, wrong := l.newHost(), l.newHost()
	eastConfig := server + fmt.Sprintf(`node_name = "e" datacenter = "east" serf_wan = %q start_join_wan = [%[1]q]`, eastWAN)
	westConfig := server + fmt.Sprintf(`node_name = "w" datacenter = "west" retry_join_wan = ["%s:$OTHER"] acl { tokens { default = "root" } }
		service { name = "db" token = "root" } other_datacenters { name = "private" addresses = ["$IP:$HTTPS"] } `, eastWAN)
	east.start(eastConfig).ready()
	west.start(westConfig + fmt.Sprintf(`advertise_addr_wan = %q`, wrong))
	client.start(base + fmt.Sprintf(`node_name = "c" datacenter = "east" retry_join = ["%s:$SERVER"]`, east.ip))
	west.shows("retry_join_wan", west.put("/v1/kv/k?dc=east", "eastern"), "^200")
	east.shows("start_join_wan serf_wan ports.serf_wan", east.get("/v1/kv/k?raw&token=root"), "^200.*eastern")
	west.shows("advertise_addr_wan", east.status, "the datacenter west cannot be reached.*"+wrong)
	east.await(east.get(key+"&token=root"), "^500.*No path to datacenter")

	west.stop(syscall.SIGTERM)
	west.start(westConfig)
	client.await(client.put("/v1/kv/k?dc=west&token=root", "western"), "^200")
	west.await(west.get("/v1/kv/k?raw"), "^200.*western")
	client.await(client.get("/v1/catalog/datacenters"), `\["east","west"\]`)
	client.await(client.get("/v1/health/service/db?dc=west&token=root"), `^200.*"Node":"w"`)
	east.await(east.get("/v1/agent/metrics?format=prometheus&token=root"), `\nconsul_rpc_cross_dc\{datacenter="west"\} [1-9]`)
	client.await(client.get(key), "^403")
	client.await(client.ask("db.service.west.consul. A"), west.ip)
	east.await(east.get("/v1/agent/self?dc=west&token=root"), "^403.*not served to other datacenters")

	west.await(west.get("/v1/catalog/datacenters"), `\["west","east","private"\]`)
	east.await(east.get("/v1/catalog/datacenters?dc=west"), `\["west","east"\]`)

	// West decides for itself, and without the default token of its own clients.
	east.await(east.put("/v1/acl/token/00000000-0000-0000-0000-000000000002?token=root", `{"Policies": [{"Name": "global-management"}]}`), "^200")
	east.await(east.get("/v1/kv/k?raw"), "^200.*eastern")
	east.await(east.get(key), "^403")

	east.stop(syscall.SIGKILL)
	east.start(eastConfig)
	client.await(client.get(key+"&token=root"), "^200.*western")
}
