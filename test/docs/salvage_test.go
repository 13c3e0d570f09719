// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package docs

var (
	salvage           = toRun(guide("damaged-data"), "snapshot salvage /srv/holdfast/data1/store salvaged.snap")
	salvageLostWrites = toRun(guide("damaged-data"), "store lost.snap")
	restoreLostWrites = toRun(guide("damaged-data"), "-from-snapshot lost.snap")
)

func salvageStore(o *operator) {
	o.create(withSideDisks)
	o.replicate("app/victim")
	o.replicate("app/later")
	o.engine("b", "stop")
	o.owner.run("LC_ALL=C sed -i 's|app/victim|APP/VICTIM|' " + o.path("b", "data1/store/raft/default/wal/*.wal"))
	server := o.on("b")
	report := server.run(server.commands(salvage)[0] + "; test $? = 3")
	capture(o.t, report, `Omitted .*"app/later"`)
	o.ops.run("cp " + server.dir + "/salvaged.snap .")

	o.ops.run("holdfast kv delete app/greeting")
	o.ops.run(o.quoted("holdfast kv restore PREFIX -from-snapshot salvaged.snap", "PREFIX", "app/greeting"))
	o.ops.expect("holdfast kv get app/greeting", "hello")

	o.ops.run(o.quoted("holdfast snapshot restore -other-cluster salvaged.snap"))
	o.ops.fails("holdfast kv get app/later")
	o.ops.run(o.quoted("holdfast acl token list"))
	o.engine("b", "start")
	o.recovered()
}

// loseWrite leaves b with the only copy of a key: c is down during the write, and a then returns to an earlier copy of its disk.
func (o *operator) loseWrite(key string) {
	o.t.Helper()
	raft := o.path("a", "data1/store/raft")
	o.engine("c", "stop")
	o.engine("a", "stop")
	o.owner.run("cp -a " + raft + " earlier")
	o.engine("a", "start")
	o.ops.until("holdfast kv put " + key + " hello")
	o.ops.until("holdfast kv get -stale -http-addr " + o.endpoints["b"] + " " + key)
	o.engine("b", "stop")
	o.engine("a", "stop")
	o.owner.run("rm -r " + raft + " && mv earlier " + raft)
	o.engine("a", "start")
	o.engine("c", "start")
	o.ops.until("holdfast kv put app/later hello")
	o.engine("b", "start")
}

func recoverLostWrites(o *operator) {
	const attributes = threeServers + `settings = { "storage.max_sync_exit" = "if-blocked" }`
	o.create(attributes)
	o.loseWrite("config/greeting")
	o.ops.until(prints(o.quoted("holdfast status")+" -json", "lost_writes"))
	o.ops.fails("holdfast kv get config/greeting")
	o.owner.until("grep config/greeting " + o.path("b", "data1/store/raft/default/diverged.txt"))
	replacing := o.replacingStoreOfB("terraform plan")
	o.ops.run(prints("holdfast status", "replace_store"))

	o.engine("b", "stop")
	server := o.on("b")
	server.follow(salvageLostWrites)
	o.ops.run("cp " + server.dir + "/lost.snap .")
	o.ops.follow(restoreLostWrites)

	o.apply(replacing)
	o.awaitKey("config/greeting")
	o.awaitKey("app/later")
	o.recovered()
}
