// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package schedule

// A Verb is a kind of event.
type Verb string

// These verbs order the other events.
const (
	Wait       Verb = "wait"        // lets time pass
	Cast       Verb = "cast"        // names the leader, and the servers after it
	End        Verb = "end"         // ends the fault with that label
	Heal       Verb = "heal"        // waits for the deferred and the timed events, and ends all other faults
	Settle     Verb = "settle"      // heals, and waits until the cluster has its full failure tolerance
	AwaitWrite Verb = "await-write" // waits for a new write, at most for that time
	AwaitNamed Verb = "await-named" // waits until status has named the bad disks
)

// These verbs affect processes and machines.
const (
	Kill          Verb = "kill"
	Stop          Verb = "stop"  // gracefully
	Leave         Verb = "leave" // leaves the cluster, and stops
	PowerCut      Verb = "power-cut"
	Pause         Verb = "pause"
	Isolate       Verb = "isolate"         // from all other nodes; applications still reach it
	Start         Verb = "start"           // ends the six faults above
	Preload       Verb = "preload"         // prepares stopped servers, whose next event must be Start, so that it takes no time
	CutInSnapshot Verb = "cut-in-snapshot" // cuts the power when a percentage of the next snapshot is written
	Copy          Verb = "copy"            // starts a copy of a server's disks on a spare machine
	StepClock     Verb = "step-clock"      // sets the time of day forward or back
	Readdress     Verb = "readdress"       // gives stopped nodes new addresses
	SwapAddresses Verb = "swap-addresses"  // gives each stopped node the address of the next
)

// These verbs affect disks.
const (
	Disk     Verb = "disk"      // one of baddisk.DiskFaults
	Resize   Verb = "resize"    // limits the size
	Occupy   Verb = "occupy"    // other files take all but some bytes of the free space
	Damage   Verb = "damage"    // damages a file where it has a text, or else up to three files at random
	EraseLog Verb = "erase-log" // kills a server and erases its logs, if all servers vote
	Wipe     Verb = "wipe"      // the same for its whole stores
)

// These verbs affect the network.
const (
	Cut       Verb = "cut"
	DropLarge Verb = "drop-large" // packets above 1,500 bytes are lost in one direction
	Firewall  Verb = "firewall"   // new connections are blocked in one direction
	SlowLink  Verb = "slow-link"  // adds a delay, or limits the bytes per second
)

// These verbs are the actions of an operator.
const (
	Put          Verb = "put"      // writes a text to a new key, and then some bytes of padding
	Grow         Verb = "grow"     // adds that many bytes of new keys, over some time
	Fill         Verb = "fill"     // adds new keys until they are refused
	Clear        Verb = "clear"    // deletes the keys of Grow and Fill
	Purge        Verb = "purge"    // deletes their history
	Snapshot     Verb = "snapshot" // the running servers take one, and compact their logs
	Transfer     Verb = "transfer" // requests that a server become the leader
	Add          Verb = "add"
	Remove       Verb = "remove"        // Settle completes a removal that faults have prevented
	KeepMajority Verb = "keep-majority" // leaves only a majority of the voters available, the first ones of the list
	RestoreFiles Verb = "restore-files" // puts back the damaged files that no server can repair
	Scrub        Verb = "scrub"         // has a server read all its files, and waits until they are intact
	Abandon      Verb = "abandon"       // cuts the power of servers that a recovery will exclude
	Recover      Verb = "recover"       // restarts survivors with peers.json, with some time between them
	Return       Verb = "return"        // starts the abandoned servers, which first commit some writes among themselves
	Replace      Verb = "replace"       // gives the abandoned servers empty stores
)

// These verbs are the maintenance of a cluster with Discovery. None of them tells the cluster what has happened.
const (
	Retire       Verb = "retire"         // ends a server for good, which then is a spare
	Rebuild      Verb = "rebuild"        // saves a snapshot, destroys all servers, starts empty ones, and restores it
	Upgrade      Verb = "upgrade"        // restarts nodes in turn with another version, and raises the format level
	JoinByScript Verb = "join-by-script" // from their next start, nodes have no retry_join, and a script joins them
	TakeOver     Verb = "take-over"      // servers of the neighbour get the first addresses of servers that have left them
)

// needDiscovery are those verbs.
var needDiscovery = []Verb{Retire, Rebuild, Upgrade, JoinByScript, TakeOver}

// Outages are the verbs that make a node unavailable until Start.
var Outages = []Verb{Kill, Stop, Leave, PowerCut, Pause, Isolate}

// syntax has the keys that a verb takes, separated by spaces.
type syntax struct {
	argument           string // the key of the value that follows the verb
	required, optional string
}

// ofFault are the options of every fault.
const ofFault = " partition as after for"

var verbs = map[Verb]syntax{
	Wait:       {argument: "time"},
	Cast:       {argument: "on"},
	End:        {argument: "as"},
	Heal:       {},
	Settle:     {},
	AwaitWrite: {argument: "time"},
	AwaitNamed: {},

	Kill:          {"on", "", ofFault},
	Stop:          {"on", "", ofFault},
	Leave:         {"on", "", ofFault},
	PowerCut:      {"on", "", "loss seed" + ofFault},
	Pause:         {"on", "", ofFault},
	Isolate:       {"on", "", ofFault},
	Start:         {argument: "on"},
	Preload:       {argument: "on"},
	CutInSnapshot: {"on", "", "percent loss seed" + ofFault},
	Copy:          {"on", "to", ofFault},
	StepClock:     {"on", "time", ofFault},
	Readdress:     {argument: "on"},
	SwapAddresses: {argument: "on"},

	Disk:     {"on", "disks fault", "calls flush period errors must-affect" + ofFault},
	Resize:   {"on", "disks bytes", ofFault},
	Occupy:   {"on", "disks bytes", ofFault},
	Damage:   {"on", "", "fault file text seed"},
	EraseLog: {"on", "", ofFault},
	Wipe:     {"on", "", ofFault},

	Cut:       {"on", "to", "one-way reset" + ofFault},
	DropLarge: {"on", "to", ofFault},
	Firewall:  {"on", "to", ofFault},
	SlowLink:  {"on", "", "time bytes" + ofFault},

	Put:          {"text", "", "bytes"},
	Grow:         {"bytes", "", "time after"},
	Fill:         {},
	Clear:        {},
	Purge:        {},
	Snapshot:     {},
	Transfer:     {"on", "", "partition after"},
	Add:          {argument: "on"},
	Remove:       {argument: "on"},
	KeepMajority: {"on", "by", "loss seed"},
	RestoreFiles: {argument: "on"},
	Scrub:        {argument: "on"},
	Abandon:      {"on", "", "loss seed"},
	Recover:      {"on", "", "time"},
	Return:       {"", "", "count"},
	Replace:      {},

	Retire:       {"on", "by", "loss seed"},
	Rebuild:      {},
	Upgrade:      {argument: "on"},
	JoinByScript: {argument: "on"},
	TakeOver:     {argument: "on"},
}
