// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"cloud.google.com/go/compute/apiv1/computepb"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

var (
	errProject     = errors.New("it cannot be queried")
	errZoneDown    = errors.New("the zone is down")
	errCustom      = errors.New("the network does not create subnetworks automatically")
	errRegion      = errors.New("the subnetwork is in another region than the zone")
	errOtherNet    = errors.New("the subnetwork is in another network")
	errOldImage    = errors.New("the image is no longer usable")
	errBoot        = errors.New("the image does not support UEFI, which a Shielded VM requires")
	errNIC         = errors.New("the image has no driver for Google's virtual network card, gVNIC")
	errManyDisks   = errors.New("the machine type does not support that many disks")
	errArch        = errors.New("the image is for another CPU architecture than the machine type")
	errImageLarge  = errors.New("the boot disk is smaller than the image")
	errNotEnough   = errors.New("the quota does not allow it")
	errMachineType = errors.New("the zone has no such machine type")
	errDiskType    = errors.New("the zone has no such disk type")
)

// Preflight implements platform.Platform. It checks with concurrent API calls that the configuration can be created in
// the project, and returns all problems that it finds. If the machines already exist, it checks them too.
func (p *Platform) Preflight(ctx context.Context, c platform.Cluster) error {
	p, err := p.located(ctx, c)
	if err != nil {
		return err
	}
	f := &preflightRun{p: p, ctx: ctx, c: c}
	f.start(func() (err error) {
		f.have, err = p.client.observe(ctx, p.cfg)
		return advised("the project cannot be inspected", err)
	})
	if _, err := f.run(); err != nil {
		return err
	}
	return p.preflightMachines(ctx, c, f.have)
}

// run checks that the cluster can be created from f.have, and returns the plan for that.
func (f *preflightRun) run() (plan, error) {
	f.lookUpLocations()
	f.wg.Wait()
	if f.project != nil {
		return plan{}, f.project // the other lookups fail for the same reason
	}
	f.found = append(f.found, f.p.cfg.checkLimits(f.c)...)
	todo := f.decide()
	return todo, f.found.join("the cluster cannot be created on Compute Engine")
}

// preflightMachines checks the machines over SSH, if all of them exist and are reachable.
func (p *Platform) preflightMachines(ctx context.Context, c platform.Cluster, have observed) error {
	have = have.of(c.ID)
	have.instances = slices.DeleteFunc(have.instances, func(i instance) bool { return !named(c, i.node()) })
	if len(have.instances) < len(c.Nodes) || slices.ContainsFunc(have.instances, func(i instance) bool { return i.status != "RUNNING" }) {
		return nil // Ensure creates and starts them
	}
	keys, err := p.hostKeys(ctx, have.instances, false)
	if err != nil || len(keys) < len(c.Nodes) && len(p.cfg.Access.KnownHosts) == 0 {
		return err
	}
	way, err := p.reach(have.instances, keys)
	if err != nil || way == nil {
		return err
	}
	return way.Preflight(ctx, p.onGCE(c))
}

// preflightRun holds the lookup results and the problems of one preflight.
type preflightRun struct {
	p   *Platform
	ctx context.Context
	c   platform.Cluster
	// baking is true if the only node stands for the build machine of an image.
	baking bool
	// freed are the machines and disks that are deleted first, which returns their quota.
	freed observed

	mu             sync.Mutex // guards the fields below until wg is done
	wg             sync.WaitGroup
	project        error // why the project cannot be queried
	found          problems
	have           observed
	network        string                            // path
	projectOSLogin bool                              // the project's metadata enables OS Login
	quotas         map[string][]*computepb.Quota     // by region; "" is the project
	types          map[string]*computepb.MachineType // by zone/name
	images         map[string]*computepb.Image       // by configured path
}

// of returns a suffix for messages that names the given nodes.
func (f *preflightRun) of(nodes ...string) string {
	if f.baking || len(nodes) == 0 {
		return ""
	}
	return " of node " + strings.Join(nodes, ", ")
}

// start runs a check in its own goroutine, and records its error as a problem.
func (f *preflightRun) start(question func() error) {
	f.wg.Go(func() {
		err := question()
		f.mu.Lock()
		defer f.mu.Unlock()
		f.found.add(err)
	})
}

// keep stores a lookup result in one of f's maps, holding f.mu.
func keep[V any](f *preflightRun, m *map[string]V, key string, v V) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if *m == nil {
		*m = map[string]V{}
	}
	(*m)[key] = v
}

// lookUpLocations starts the lookups of the project, zones, networks, machine types and images.
func (f *preflightRun) lookUpLocations() {
	cfg := f.p.cfg
	f.lookUpProject()
	zones, regions, kinds, images := map[string][]string{}, map[string]bool{}, map[[2]string]bool{}, map[string]bool{}
	for _, n := range f.c.Nodes {
		m := cfg.Nodes[n.Name]
		zones[m.Zone] = append(zones[m.Zone], n.Name)
		regions[regionOf(m.Zone)] = true
		kinds[[2]string{m.Zone, m.MachineType}] = true
		images[m.Image] = true
		if s := cfg.subnetwork(m); s != "" {
			f.start(func() error { return f.subnetwork(n.Name, m, s) })
		}
	}
	for _, zone := range cfg.Zones {
		if _, used := zones[zone]; !used {
			zones[zone] = nil // a node may be placed there later
		}
	}
	for zone, nodes := range zones {
		f.start(func() error { return f.zone(zone, nodes) })
	}
	f.lookUpTypes(regions, kinds, images)
	if host := cfg.networkProject(); host != cfg.Project {
		f.start(func() error { return f.checkShared(host) })
	} else if cfg.Network != "" {
		f.start(f.checkNetwork)
	}
}

func (f *preflightRun) lookUpProject() {
	f.wg.Go(func() {
		project, err := f.p.client.getProject(f.ctx)
		keep(f, &f.quotas, "", project.GetQuotas())
		f.projectOSLogin = enablesOSLogin(project)
		if err != nil {
			f.project = advised("project "+f.p.cfg.Project, fmt.Errorf("%w: %w", errProject, err))
		}
	})
}

// lookUpTypes starts the lookups of regional quotas, images, and machine types by zone.
func (f *preflightRun) lookUpTypes(regions map[string]bool, kinds map[[2]string]bool, images map[string]bool) {
	for region := range regions {
		f.wg.Go(func() { // the zone lookup reports a missing region
			if r, err := f.p.client.getRegion(f.ctx, region); err == nil {
				keep(f, &f.quotas, region, r.GetQuotas())
			}
		})
	}
	for k := range kinds {
		f.start(func() error {
			t, err := f.p.client.getMachineType(f.ctx, k[0], k[1])
			keep(f, &f.types, k[0]+"/"+k[1], t)
			return f.inZone("machine type "+k[1]+" in "+k[0], err, errMachineType)
		})
	}
	for image := range images {
		f.start(func() error {
			i, err := f.p.client.getImage(f.ctx, image)
			if err == nil {
				keep(f, &f.images, image, i)
			}
			return advised("image "+image, err)
		})
	}
}

func taken(what string) error {
	return &problem.Cause{What: what, Err: fmt.Errorf("%w: it does not belong to the cluster", ErrTaken), Next: next[ErrTaken]}
}

// inZone converts the error from looking up a type in a zone. It ignores the error for an invalid zone, which the zone
// lookup reports.
func (f *preflightRun) inZone(what string, err, lacks error) error {
	switch {
	case errors.Is(err, ErrNotFound):
		return &problem.Cause{What: what, Err: lacks, Next: "Use another one, or another zone."}
	case errors.Is(err, ErrInvalid):
		return nil
	}
	return advised(what, err)
}

// zone checks a zone, and that it offers the disk types of the given nodes.
func (f *preflightRun) zone(zone string, nodes []string) error {
	z, err := f.p.client.getZone(f.ctx, zone)
	switch {
	case errors.Is(err, ErrNotFound):
		return &problem.Cause{What: "zone " + zone + f.of(nodes...), Err: ErrNotFound, Next: "Specify a zone from gcloud compute zones list."}
	case err != nil:
		return advised("zone "+zone, err)
	case z.GetStatus() == "DOWN" && len(nodes) > 0:
		return &problem.Cause{What: "zone " + zone, Err: errZoneDown, Next: "Wait, or use another zone."}
	}
	kinds := map[string]bool{}
	for _, n := range nodes {
		for _, kind := range f.p.cfg.kinds(f.c, n) {
			kinds[kind] = kind != "" // a build machine has no side disk
		}
		if f.p.cfg.Nodes[n].Local() {
			kinds[machines.LocalSSD] = true
		}
	}
	for kind, asked := range kinds {
		if !asked {
			continue
		}
		f.start(func() error {
			_, err := f.p.client.getDiskType(f.ctx, zone, kind)
			return f.inZone("disks of type "+kind+" in "+zone, err, errDiskType)
		})
	}
	return nil
}

// checkNetwork checks that the network exists, and that it is in auto mode if a node specifies no subnetwork.
func (f *preflightRun) checkNetwork() error {
	what, at := "network "+f.p.cfg.Network, f.p.cfg.network()
	n, err := f.p.client.getNetwork(f.ctx, last(at))
	if err != nil {
		return advised(what, err)
	}
	for _, node := range f.c.Nodes {
		if f.p.cfg.Nodes[node.Name].Subnetwork == "" && !n.GetAutoCreateSubnetworks() {
			return &problem.Cause{What: what, Err: errCustom, Next: "Specify the subnetwork of every node."}
		}
	}
	return nil
}

// subnetwork checks that a node's subnetwork exists in the right region and network.
func (f *preflightRun) subnetwork(node string, n Node, at string) error {
	what := "subnetwork " + n.Subnetwork + f.of(node)
	if !strings.Contains(at, "/regions/"+regionOf(n.Zone)+"/") {
		return &problem.Cause{What: what, Err: fmt.Errorf("%w %s", errRegion, n.Zone), Next: "Specify one in " + regionOf(n.Zone) + "."}
	}
	sub, err := f.p.client.getSubnetwork(f.ctx, at)
	if err != nil {
		return f.sharedAdvice(what, at, err)
	}
	in := path(sub.GetNetwork(), f.p.cfg.Project)
	want := f.p.cfg.network()
	f.mu.Lock()
	defer f.mu.Unlock()
	if want == "" {
		if f.network == "" {
			f.network = in
		}
		want = f.network
	}
	if in != want {
		return &problem.Cause{What: what, Err: fmt.Errorf("%w: %s, and not %s", errOtherNet, last(in), last(want)), Next: "Use subnetworks of one network."}
	}
	return nil
}

// decide runs the checks that combine the finished lookups: images against machine types, and the plan against the
// quotas. It returns the plan.
func (f *preflightRun) decide() plan {
	cfg := f.p.cfg
	for _, n := range f.c.Nodes {
		m := cfg.Nodes[n.Name]
		f.fits(n.Name, m.Image, f.types[m.Zone+"/"+m.MachineType])
	}
	network := cfg.network()
	if network == "" {
		network = f.network
	}
	todo, err := planFor(cfg.want(f.c, network), f.have)
	if errors.Is(err, errDestroys) {
		return todo // Ensure completes the destroy first
	}
	f.found.add(err)
	for _, r := range f.have.firewalls {
		if ownerOf(r.description) == "" {
			f.found.add(taken("firewall rule " + r.name))
		}
	}
	f.found = append(f.found, f.quota(todo)...)
	if have := f.have.of(f.c.ID); cfg.overridesOSLogin(f.projectOSLogin) && len(have.instances)+len(have.disks)+len(have.reserved)+len(f.freed.instances)+len(f.freed.disks) == 0 {
		f.found.add(&problem.Cause{What: "gce.os_login must be set", Err: errOSLogin, Next: chooseOSLogin})
	}
	slices.SortStableFunc(f.found, func(a, b error) int { return strings.Compare(a.Error(), b.Error()) })
	return todo
}

// fits checks that a node's machine type can boot the image and attach all disks.
func (f *preflightRun) fits(node, path string, kind *computepb.MachineType) {
	if image := f.images[path]; image != nil {
		if err := checkImage(image, kind, f.p.cfg.BootSizeGB); err != nil {
			f.found.add(nodeError{node, &problem.Cause{What: "image " + path, Err: err, Next: "Use another image or machine type."}})
		}
	}
	disks := int32(len(f.c.Stores) + 2) //nolint:gosec // a small number; 2 counts the side disk and the boot disk
	if isClient(f.c, node) {
		disks = 1
	}
	if f.p.cfg.Nodes[node].Local() {
		disks = 2
		if has := int(kind.GetBundledLocalSsds().GetPartitionCount()); has > 0 && has < len(f.c.Stores) {
			f.found.add(nodeError{node, &problem.Cause{What: "machine type " + kind.GetName(), Err: fmt.Errorf("%w: %d", errNoSSD, has), Next: "Use a larger one of the same series."}})
		}
	}
	if most := kind.GetMaximumPersistentDisks(); most > 0 && disks > most {
		f.found.add(nodeError{node, &problem.Cause{What: "machine type " + kind.GetName(), Err: fmt.Errorf("%w: %d, but %d are needed, including the side disk and the boot disk", errManyDisks, most, disks),
			Next: "Use one with more vCPUs, or fewer stores."}})
	}
}

// checkImage checks that a machine type can boot the image.
func checkImage(image *computepb.Image, kind *computepb.MachineType, bootGB int64) error {
	arch := func(a string) string {
		if a == "" || a == "ARCHITECTURE_UNSPECIFIED" {
			return "X86_64"
		}
		return a
	}
	has := func(feature string) bool {
		return slices.ContainsFunc(image.GetGuestOsFeatures(), func(g *computepb.GuestOsFeature) bool { return g.GetType() == feature })
	}
	switch state := image.GetDeprecated().GetState(); {
	case state == "OBSOLETE" || state == "DELETED":
		return fmt.Errorf("%w: it is %s", errOldImage, strings.ToLower(state))
	case !has("UEFI_COMPATIBLE"):
		return errBoot
	case kind != nil && requiresGVNIC(kind.GetName()) && !has("GVNIC"):
		return fmt.Errorf("%w: %s has no other", errNIC, kind.GetName())
	case kind != nil && arch(image.GetArchitecture()) != arch(kind.GetArchitecture()):
		return fmt.Errorf("%w: %s, and %s is %s", errArch, arch(image.GetArchitecture()), kind.GetName(), arch(kind.GetArchitecture()))
	case bootGB != 0 && bootGB < image.GetDiskSizeGb():
		return fmt.Errorf("%w: %d GB, and %d GB", errImageLarge, bootGB, image.GetDiskSizeGb())
	}
	return nil
}

// quota returns an error for each quota that the plan would exceed.
func (f *preflightRun) quota(todo plan) problems {
	var out problems
	var again task
	for _, i := range f.freed.instances {
		if !i.stopped() {
			again.then(action{do: startInstance, instance: i})
		}
	}
	for _, d := range f.freed.disks {
		again.then(action{do: createDisk, disk: d})
	}
	freed := f.needs(plan{parallel: []task{again}})
	for _, i := range f.freed.instances {
		if region := freed[regionOf(i.zone)]; region != nil {
			region["INSTANCES"]++
		}
	}
	for place, need := range f.needs(todo) {
		for metric := range need {
			need[metric] -= freed[place][metric]
		}
		out = append(out, exceededQuotas(place, need, f.quotas[place])...)
	}
	return out
}

// needs returns how much of each quota a plan consumes, by region. The empty region stands for the project.
func (f *preflightRun) needs(todo plan) map[string]map[string]float64 {
	all := map[string]map[string]float64{}
	need := func(place, metric string, n float64) {
		if all[place] == nil {
			all[place] = map[string]float64{}
		}
		all[place][metric] += n
	}
	space := func(zone string, k DiskKind, gb int64) {
		switch k.Type {
		case "pd-standard":
			need(regionOf(zone), "DISKS_TOTAL_GB", float64(gb))
		case "pd-balanced", "pd-ssd", "pd-extreme":
			need(regionOf(zone), "SSD_TOTAL_GB", float64(gb))
		case "hyperdisk-balanced":
			need(regionOf(zone), "HDB_TOTAL_GB", float64(gb))
		}
	}
	for _, t := range todo.serial { // a stopped or replaced machine releases its quota first
		for _, a := range slices.Concat(t.stages...) {
			k := slices.IndexFunc(f.have.instances, func(i instance) bool { return i.node() == t.node })
			if a.do != createInstance && a.do != setType || k < 0 {
				continue
			}
			was, cpus := f.have.instances[k].machineType, float64(f.types[a.instance.zone+"/"+a.instance.machineType].GetGuestCpus())
			if _, had := machine(was); cpuMetric(was) == cpuMetric(a.instance.machineType) {
				if cpus -= float64(had); had == 0 { // the type's name has no vCPU count
					cpus = 0
				}
			}
			need(regionOf(a.instance.zone), cpuMetric(a.instance.machineType), max(cpus, 0))
			need(regionOf(a.instance.zone), ssdMetric, float64(max(a.instance.ssds-f.have.instances[k].ssds, 0)*machines.LocalSSDGB))
		}
	}
	for _, t := range todo.parallel {
		for _, stage := range t.stages {
			for _, a := range stage {
				switch a.do {
				case createDisk:
					space(a.disk.zone, a.disk.kind, a.disk.sizeGB)
					if s := speedOf(a.disk.kind, a.disk.sizeGB, ""); a.disk.kind.Type == "hyperdisk-balanced" {
						need(regionOf(a.disk.zone), "HDB_TOTAL_IOPS", float64(s.iops))
						need(regionOf(a.disk.zone), "HDB_TOTAL_THROUGHPUT", float64(s.throughput))
					}
				case growDisk, tuneDisk:
					for _, d := range f.have.disks {
						if d.name == a.name && d.zone == a.disk.zone {
							space(d.zone, a.disk.kind, a.disk.sizeGB-d.sizeGB)
						}
					}
				case createFirewall:
					if f.p.cfg.networkProject() == f.p.cfg.Project {
						need("", "FIREWALLS", 1)
					}
				case createInstance, startInstance:
					i := a.instance
					region := regionOf(i.zone)
					cpus := float64(f.types[i.zone+"/"+i.machineType].GetGuestCpus())
					need(region, cpuMetric(i.machineType), cpus)
					need("", "CPUS_ALL_REGIONS", cpus)
					if i.public {
						need(region, "IN_USE_ADDRESSES", 1)
					}
					if a.do == createInstance {
						need(region, "INSTANCES", 1)
						need(region, ssdMetric, float64(i.ssds*machines.LocalSSDGB))
						space(i.zone, DiskKind{Type: f.p.cfg.boot(i.machineType)}, max(f.p.cfg.BootSizeGB, f.images[i.image].GetDiskSizeGb()))
					}
				}
			}
		}
	}
	return all
}

// ssdMetric is the quota for explicitly requested local SSDs. Bundled SSDs count against a quota of the machine series.
const ssdMetric = "LOCAL_SSD_TOTAL_GB"

// cpuMetric returns the quota that a machine type's vCPUs count against.
func cpuMetric(machineType string) string {
	switch s := series(machineType); s {
	case "n1", "e2", "f1", "g1":
		return "CPUS"
	default:
		return strings.ToUpper(s) + "_CPUS"
	}
}

// exceededQuotas returns an error for each quota that is insufficient. Quotas that the API does not report are not checked.
func exceededQuotas(place string, need map[string]float64, quotas []*computepb.Quota) problems {
	var out problems
	for _, metric := range slices.Sorted(maps.Keys(need)) {
		for _, q := range quotas {
			if free := q.GetLimit() - q.GetUsage(); q.GetMetric() == metric && need[metric] > free {
				where := "region " + place
				if place == "" {
					where = "the project"
				}
				out.add(&problem.Cause{What: fmt.Sprintf("%s in %s", metric, where), Err: fmt.Errorf("%w: %g are needed, %g of %g are free: %w", errNotEnough, need[metric], free, q.GetLimit(), ErrQuota),
					Next: "Request an increase at https://console.cloud.google.com/iam-admin/quotas, free some quota, or configure fewer resources."})
			}
		}
	}
	return out
}
