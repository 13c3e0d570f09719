// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package docs

var salvage = toRun(guide("operations"), "snapshot salvage /srv/holdfast/data1/store salvaged.snap")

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
