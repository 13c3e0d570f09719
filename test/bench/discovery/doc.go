// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Command discovery measures service discovery, sessions and keys on Holdfast and on Consul, and compares the results
// with Holdfast's targets. Without Consul on PATH, it measures Holdfast alone. With -baseline, another binary of
// Holdfast takes the place of Consul. The target of clients/idle is relative to 0.5.0, and the others to Consul.
//
// Each system runs three servers and four client nodes on loopback addresses, one system after the other. The nodes use
// mutual TLS, and ACLs deny by default. The load uses a restricted token, net/http as Consul's Go client does, and
// miekg/dns. Catalog nodes are registered externally and do not gossip.
//
// Every response is verified, and errors and elections are counted. An unrelated key is written ten times per second,
// except while the servers are idle or paused. What these writes and the idle nodes cost is subtracted from CPU times
// and bytes, down to a tenth of the measured amount.
//
// Each result is printed as it arrives. After a workload has failed, the next one gets a new cluster.
//
// It exits with 1 if Holdfast had an error or an election. A missed target only shows in the report.
//
// # Workloads
//
// The flag -list names the workloads. -size is the number of catalog nodes, with five checked services each, and of
// sessions. Watchers are a fifth of it, and the large service's instances a tenth. -profiles takes its profiles in
// additional runs, which are not reported, except that keywatch/kill is profiled during its only run. keywatch/change
// also saves heap profiles.
//
//   - The fleet workloads simulate one client node per watcher, each with its own TLS connection, token and
//     subscription: views for Holdfast, and gRPC streaming for Consul. These nodes do not gossip and discard the
//     instances, so only the servers' costs count. They also omit the keep-alives of a real client node of Holdfast, so
//     its idle cost is higher than reported. In fleet/failure, the benchmark makes the checks of the failed nodes
//     critical, as a leader would.
//   - The churn workloads have their own cluster, with twice -size instances. A run of the deployment lasts ten times
//     -duration, and alternately deregisters an instance and registers its successor. Each client node has one watcher
//     of that service, which pauses for 100 ms after each response. A system that responds less often saves CPU time,
//     so compare the responses too. The delay of the last change counts from when it was due, and includes any wait
//     behind earlier changes and a watcher's pause. Only each watcher's last response of a run is verified.
//   - The keywatch workloads simulate a tenth of -size client nodes, because 1,000 real ones would need 60 to 100 GB.
//     Each has its own address, token and TLS connections, and watches the same 25 keys, as the four real client nodes
//     do meanwhile. For Holdfast, it runs the views and the relay of a real node, with their probes and failover, and
//     the watch of its own catalog entry. For Consul, it calls KVS.Get on multiplexed streams of one connection, as an
//     agent does, and moves to another server after a failure. Neither gossips or syncs services. The memory for the
//     fleet is the growth of the servers' resident memory. keywatch/kill includes one change, which shows that every
//     node has reconnected.
//   - keywatch/restart needs root. It kills all servers, and starts them 5 seconds later with a CPU quota. A failed
//     watch is repeated after 5 seconds. It counts all connections of the network namespace. Once the fleet has
//     settled, all its nodes disconnect at once.
//   - The clients workloads start real client nodes, three for every 1,000 of -size, which also gossip. clients/restart
//     is like keywatch/restart, without the disconnection. For Holdfast, it also reports which of all connections the
//     servers have accepted from client nodes, by the metric peer.accepted. The others were refused, opened by servers, or
//     made between client nodes. clients/dials counts the dials of the whole network namespace,
//     a minute after two servers were killed, and subtracts those that the last server makes without client nodes.
//   - In token/new, each token in use holds a watch at a real client node, and reads at the leader. Those reads are
//     measured with and without a new token before them.
//   - idle/cluster measures three servers, and then adds four client nodes. It counts all bytes on the loopback
//     interface, with their headers. Run it on an idle machine, or in a network namespace. Servers test their links
//     with full packets, so set the MTU of that interface to 1,500. make figures does both.
//
// # Reading the figures
//
//   - All nodes and the load share the machine's CPUs. The unrelated writes come from a separate process and do not
//     wait for each other, so their latency includes no queue in the benchmark.
//   - Server CPU times below 100 ms per change are near the noise, so compare their spread.
//   - Bytes from servers include what they write to each other and to their logs. Servers of Holdfast exchange 110 kB
//     every 2 seconds to test their links, and fill the next log segment with zeros. Such bursts are not subtracted
//     reliably, so figures below 300 kB per change are near the noise.
//   - The time from the first expiry of a session to the last includes the time that the preceding renewals took.
package main
