// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/googleapis/gax-go/v2"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/compute"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/hostkeys"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/ssh"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Builder builds images in a project, each on its own temporary machine:
//
//	source image ─▶ machine ─▶ binary, steps ─▶ seal ─▶ stop ─▶ image ─▶ machine deleted
//
// The next build with the same name finds the leftovers of a killed build by their label and deletes them. An existing
// image with the same name and fingerprint is adopted instead of rebuilt. Builds with different names may run
// concurrently.
type Builder struct {
	client *compute.Client
	place  model.Place
	// bake provisions the temporary machine. It is ssh.Bake except in tests.
	bake func(context.Context, ssh.Node, ssh.Access, ssh.BakeInputs, func(string)) (string, error)
	// killed skips the cleanup after the context is canceled. Tests set it to simulate a killed process.
	killed bool
	// newID generates a random identifier. Tests replace it with a deterministic function.
	newID func() string
}

// BuildMachine configures the temporary machine on which an image is built.
type BuildMachine struct {
	Zone                string
	MachineType         string
	Network, Subnetwork string
	DiskType            string // type of the boot disk
	Tags                []string
	External            bool // it gets an external address
	SSHVia              machines.Via
	User                string
	OSLogin             bool   // see Machines.OSLogin
	KMSKey              string // encrypts the boot disk and the image
}

// BuildInputs are the inputs of a build that do not affect the image's name: the machine, the binary and the secrets.
type BuildInputs struct {
	Machine BuildMachine
	Binary  string // path of the holdfast binary
	Secrets map[string]string
}

// Builder returns an image builder for the platform's project. It makes no API call. Closing the platform closes the
// builder's connections.
func (p *Platform) Builder() *Builder {
	return &Builder{client: p.client, place: p.cfg.Place, bake: ssh.Bake, newID: randomID}
}

// config describes the build machine as a single-node cluster.
func (b *Builder) config(r model.ImageSpec, o BuildMachine) model.Config {
	return model.Config{Place: b.place, Machines: model.Machines{
		Nodes: map[string]machines.Node{r.Name: {Zone: o.Zone, Subnetwork: o.Subnetwork}}, Network: o.Network, MachineType: o.MachineType,
		Image: r.Source, BootDisk: o.DiskType, BootSizeGB: r.SizeGB, Tags: o.Tags, External: o.External, SSHVia: o.SSHVia, User: o.User, OSLogin: o.OSLogin, KMSKey: o.KMSKey,
	}}.WithDefaults()
}

// platform returns a platform for the lookups and the route of a build machine with this configuration.
func (b *Builder) platform(cfg model.Config) *Platform {
	return &Platform{site: &site{client: b.client}, cfg: cfg}
}

// ViaNotice returns the warning for a build machine if the configuration specifies no way into it, or nil.
func (b *Builder) ViaNotice(o BuildMachine) *problem.Error {
	return b.place.ViaNotice(o.SSHVia, o.External, "ssh_via")
}

// check validates the configuration without calling the API.
func (b *Builder) check(r model.ImageSpec, o BuildMachine) (model.Config, error) {
	var all model.Problems
	all.Add(r.Validate())
	cfg := b.config(r, o)
	need := func(field, value string, ok bool, err error, next string) {
		if value == "" {
			ok, err = false, model.ErrEmpty
		}
		if !ok {
			all.Add(&problem.Cause{What: strings.TrimSpace(fmt.Sprintf("%s %q cannot be used", field, value)), Err: err, Next: next})
		}
	}
	need("project", b.place.Project, true, nil, "Specify the project.")
	need("zone", o.Zone, model.ZonePattern.MatchString(o.Zone), model.ErrZone, "Specify the zone.")
	need("machine type", o.MachineType, model.NamePattern.MatchString(o.MachineType), model.ErrName, "Specify the machine type, such as e2-medium.")
	need("user", o.User, !strings.ContainsAny(o.User, ": \t\r\n"), model.ErrName, "Specify the user to log in as.")
	if o.Subnetwork == "" {
		need("network", o.Network, true, nil, "Specify the network or the subnetwork.")
	}
	for _, t := range o.Tags {
		need("tag", t, model.NamePattern.MatchString(t), model.ErrName, "Use another one.")
	}
	return cfg, all.Join("the image cannot be created as configured")
}

const cannotBake = "the image cannot be created on Compute Engine"

// Preflight checks that the image can be built in the project, and returns all problems that it finds.
func (b *Builder) Preflight(ctx context.Context, r model.ImageSpec, o BuildMachine, binary string) error {
	cfg, err := b.check(r, o)
	if err != nil {
		return err
	}
	f := &preflightRun{p: b.platform(cfg), ctx: ctx, baking: true,
		c: platform.Cluster{Name: r.Name, Nodes: []platform.Node{{Name: r.Name, Client: true}}}} // it has only a boot disk
	var there *model.Image
	f.start(func() (err error) {
		there, err = b.client.FindImage(ctx, r.Image())
		return compute.WithAdvice("image "+r.Image(), err)
	})
	f.lookUpLocations()
	f.wg.Wait()
	if f.project != nil {
		return f.project
	}
	if there != nil && !there.BuiltAs(r.Name) {
		f.found.Add(notOurs(*there))
	}
	if image := f.images[r.Source]; image != nil {
		if err := checkImage(image, f.types[o.Zone+"/"+o.MachineType], r.SizeGB); err != nil {
			f.found.Add(&problem.Cause{What: "image " + r.Source, Err: err, Next: "Use another image or machine type."})
		}
	}
	f.found.Add(checkBinary(binary, f.types[o.Zone+"/"+o.MachineType]))
	var todo model.Task
	todo.Then(model.Action{Do: model.CreateInstance, Instance: b.machine(cfg, r)})
	f.found = append(f.found, f.p.checkPolicies(ctx, todo.Stages[0])...)
	f.found.Add(cfg.CheckVia(model.Plan{Parallel: []model.Task{todo}}))
	needs := f.needs(model.Plan{Parallel: []model.Task{todo}})
	if needs[""] != nil {
		needs[""]["IMAGES"] = 1
	}
	for place, need := range needs {
		f.found = append(f.found, exceededQuotas(place, need, f.quotas[place])...)
	}
	return f.found.Join(cannotBake)
}

// Skipped returns a warning that names what Preflight could not read, or none. Preflight must have passed.
func (b *Builder) Skipped(ctx context.Context, r model.ImageSpec, o BuildMachine) []problem.Error {
	cfg := b.config(r, o)
	p := b.platform(cfg)
	actions := []model.Action{{Do: model.CreateInstance, Instance: b.machine(cfg, r)}}
	var skips skipped
	p.noteUnreadPolicies(ctx, actions, &skips)
	p.noteUnreadQuotas(ctx, actions, &skips)
	return skips.notices()
}

func notOurs(i model.Image) error {
	return &problem.Cause{What: "image " + i.Name, Err: fmt.Errorf("%w: it was not built from this configuration", model.ErrTaken), Next: "Use another name, or delete that image. It was not modified."}
}

// Find returns the named image, or nil if it does not exist.
func (b *Builder) Find(ctx context.Context, name string) (*model.Image, error) {
	i, err := b.client.FindImage(ctx, name)
	return i, compute.WithAdvice("image "+name, err)
}

// Bake builds the image or adopts an existing one. In both cases the image gets a new random owner ID, which Delete
// requires.
func (b *Builder) Bake(ctx context.Context, r model.ImageSpec, with BuildInputs, progress func(string)) (model.Image, error) {
	cfg, err := b.check(r, with.Machine)
	if err != nil {
		return model.Image{}, err
	}
	there, err := b.awaitImage(ctx, r)
	if err != nil {
		return model.Image{}, err
	}
	if err := b.sweep(ctx, r.Name, with.Machine.Zone, progress); err != nil {
		return model.Image{}, err
	}
	ownerID := b.newID()
	if there != nil {
		progress("image " + there.Name + " already exists")
		err := b.retryConflicts(ctx, func() error {
			is, err := b.mustFind(ctx, r)
			if err != nil {
				return err
			}
			return compute.WithAdvice("adopt image "+is.Name+"", b.client.LabelImage(ctx, is, r.LabelsFor(ownerID)))
		})
		if err != nil {
			return model.Image{}, err
		}
		return b.mustFind(ctx, r)
	}
	path, source, err := b.client.ResolveImage(ctx, r.Source)
	if err != nil {
		return model.Image{}, compute.WithAdvice("image "+r.Source, err)
	}
	machine := b.machine(cfg, r)
	machine.Image = path
	err = b.build(ctx, cfg, r, machine, with, model.PathOf(source.GetSelfLink(), b.place.Project), ownerID, progress)
	if b.killed && ctx.Err() != nil {
		return model.Image{}, errors.Join(err, context.Cause(ctx))
	}
	// Delete the machine even if the build failed or was canceled.
	rest, cancel := context.WithTimeout(context.WithoutCancel(ctx), sweepBound)
	defer cancel()
	if sweepErr := b.sweep(rest, r.Name, with.Machine.Zone, progress); sweepErr != nil {
		return model.Image{}, errors.Join(err, sweepErr)
	}
	if err != nil {
		return model.Image{}, cfg.WithSudoAdvice(model.WithOtherWays(err))
	}
	return b.mustFind(ctx, r)
}

// sweepBound is the timeout for deleting the build machine.
const sweepBound = 5 * time.Minute

// randomID returns a random identifier that is valid as a label value and as the suffix of a name.
func randomID() string {
	b := make([]byte, (randomIDLength-1)/2)
	_, _ = rand.Read(b) // never fails
	return "h" + hex.EncodeToString(b)
}

const randomIDLength = 13

// machine returns the instance on which the image is built.
func (b *Builder) machine(cfg model.Config, r model.ImageSpec) model.Instance {
	n := cfg.Nodes[r.Name]
	return model.Instance{
		Name: model.FitName(model.BakePrefix+r.Name, model.MaxName-randomIDLength-1) + "-" + b.newID(), Zone: n.Zone, MachineType: n.MachineType, Image: n.Image,
		Labels: model.With(r.Labels, model.LabelImage, r.Name), Tags: cfg.Tags, Subnetwork: cfg.SubnetworkPath(n), Public: cfg.External, BootGB: cfg.BootSizeGB, BootKey: cfg.DiskKey(),
		Metadata: model.With(nil, model.MetaAttributes, "TRUE", model.MetaOSLogin, model.MetadataFlag(cfg.OSLogin), model.MetaBlockKeys, model.MetadataFlag(true),
			model.MetaVia, string(cfg.SSHVia)),
	}
}

// build creates and provisions the build machine, and creates the image from its boot disk.
func (b *Builder) build(ctx context.Context, cfg model.Config, r model.ImageSpec, m model.Instance, in BuildInputs, source, ownerID string, progress func(string)) error {
	if project, err := b.client.GetProject(ctx); err == nil && cfg.OverridesOSLogin(compute.EnablesOSLogin(project)) {
		progress("machine " + m.Name + " disables the project's OS Login; set os_login to use it")
	}
	progress("creating machine " + m.Name + " in " + m.Zone + " from " + model.LastSegment(source))
	if err := b.client.InsertInstance(ctx, cfg, m); err != nil {
		return compute.WithAdvice("create machine "+m.Name, err)
	}
	is, err := b.client.GetInstance(ctx, m.Zone, m.Name)
	if err != nil {
		return compute.WithAdvice("machine "+m.Name, err)
	}
	at := b.platform(cfg).sshNode(is)
	login, published := at, hostkeys.NewReader(b.client)
	machine := hostkeys.Machine{Instance: is, Announce: func(ctx context.Context, marker string) error {
		return cfg.Announce(ctx, login, b.place.Access, marker)
	}}
	progress("waiting for machine " + m.Name + " to publish its host keys")
	if at.HostKeys, err = published.Await(ctx, machine, cfg.BootTimeout); err != nil {
		return err
	}
	at.MoreHostKeys = func(ctx context.Context) ([]string, error) { return published.Refresh(ctx, machine) }
	binary, err := b.bake(ctx, at, b.place.Access, ssh.BakeInputs{Binary: in.Binary, Steps: r.Steps, Secrets: in.Secrets}, progress)
	if err != nil {
		return err
	}
	progress("stopping machine " + m.Name)
	if err := b.client.ChangeInstance(ctx, model.Action{Do: model.StopInstance, Name: m.Name, Instance: m}); err != nil {
		return compute.WithAdvice("stop machine "+m.Name, err)
	}
	progress("creating image " + r.Image())
	if err := b.client.InsertImage(ctx, r, m, ownerID, compute.ImageDescription(source, binary)); err != nil {
		return compute.WithAdvice("create image "+r.Image(), err)
	}
	return nil
}

// mustFind returns the image of r, or an error if it does not exist.
func (b *Builder) mustFind(ctx context.Context, r model.ImageSpec) (model.Image, error) {
	i, err := b.client.FindImage(ctx, r.Image())
	switch {
	case err != nil:
		return model.Image{}, compute.WithAdvice("image "+r.Image(), err)
	case i == nil:
		return model.Image{}, &problem.Cause{What: "image " + r.Image(), Err: fmt.Errorf("%w: it was deleted immediately after its creation", model.ErrNotFound), Next: "Apply again."}
	}
	return *i, nil
}

// awaitImage returns the image of r if it is ready, or nil if it does not exist. It deletes a failed image, and waits for
// one that is being created or deleted.
func (b *Builder) awaitImage(ctx context.Context, r model.ImageSpec) (*model.Image, error) {
	const patience = 15 * time.Minute
	give := time.Now().Add(patience)
	for pause := b.client.InitialBackoff; ; pause = min(pause*2, 5*time.Second) {
		i, err := b.client.FindImage(ctx, r.Image())
		switch {
		case err != nil:
			return nil, compute.WithAdvice("image "+r.Image(), err)
		case i == nil:
			return nil, nil // the image does not exist
		case !i.BuiltAs(r.Name):
			return nil, notOurs(*i)
		case i.Status == "READY":
			return i, nil
		case i.Status == "FAILED":
			if err := b.client.DeleteImage(ctx, i.Name); err != nil {
				return nil, compute.WithAdvice("delete image "+i.Name+", which failed", err)
			}
		case time.Now().After(give):
			return nil, &problem.Cause{What: "image " + i.Name, Err: fmt.Errorf("%w: it has been %s for too long", model.ErrNotReady, i.Status), Next: compute.NextStep[model.ErrNotReady]}
		}
		if err := gax.Sleep(ctx, pause); err != nil {
			return nil, err
		}
	}
}

// sweep deletes the temporary machines and disks of the named build. It fails if the given zone does not respond.
// Leftovers in other unresponsive zones remain for a later run.
func (b *Builder) sweep(ctx context.Context, recipe, zone string, progress func(string)) error {
	filter := fmt.Sprintf("labels.%s=%q", model.LabelImage, recipe)
	for range rounds {
		found, err := b.client.List(ctx, filter)
		if err != nil {
			return compute.WithAdvice("the resources of image "+recipe+" cannot be inspected", err)
		}
		if slices.Contains(found.Unresponsive, zone) {
			return &problem.Cause{What: "the resources of image " + recipe + " cannot be inspected", Err: fmt.Errorf("%w: %s", model.ErrZoneUnresponsive, zone), Next: "Use another zone, or try again later."}
		}
		machines := slices.DeleteFunc(found.Instances, func(i model.Instance) bool { return !strings.HasPrefix(i.Name, model.BakePrefix) })
		disks := slices.DeleteFunc(found.Disks, func(d model.Disk) bool { return !strings.HasPrefix(d.Name, model.BakePrefix) })
		todo := model.Removal(model.Observed{Instances: machines, Disks: unused(machines, disks)}, model.Temporary)
		if todo.Empty() {
			return nil
		}
		var failed model.Problems
		for _, t := range todo.Parallel {
			for _, stage := range t.Stages {
				for _, a := range stage {
					progress(strings.TrimSpace(a.Line("")))
					err := b.retryConflicts(ctx, func() error { return b.client.Act(ctx, model.Config{}, a) })
					if err != nil && !model.IsStale(err) { // after a stale error, the next round observes the outcome
						failed.Add(compute.WithAdvice(string(a.Do)+" "+a.Name, err))
					}
				}
			}
		}
		if err := failed.Join("not all temporary resources of image " + recipe + " could be removed"); err != nil {
			return err
		}
	}
	return &problem.Cause{What: "not all temporary resources of image " + recipe + " could be removed", Err: model.ErrNotReady, Next: compute.NextStep[model.ErrNotReady]}
}

// unused returns the unattached disks, but only once no machines remain.
func unused(machines []model.Instance, disks []model.Disk) []model.Disk {
	var out []model.Disk
	for _, d := range disks {
		if d.User == "" && len(machines) == 0 {
			out = append(out, d)
		}
	}
	return out
}

// retryConflicts retries try for up to two minutes while it conflicts with another operation on the same resource, such as
// one that an interrupted run started.
func (b *Builder) retryConflicts(ctx context.Context, try func() error) error {
	const patience = 2 * time.Minute
	give := time.Now().Add(patience)
	for pause := b.client.InitialBackoff; ; pause = min(pause*2, 5*time.Second) {
		err := try()
		if !errors.Is(err, model.ErrNotReady) && !errors.Is(err, model.ErrConflict) || time.Now().Add(pause).After(give) {
			return err
		}
		if err := gax.Sleep(ctx, pause); err != nil {
			return err
		}
	}
}

// Change sets the image's family and labels to those of r.
func (b *Builder) Change(ctx context.Context, r model.ImageSpec, progress func(string)) (model.Image, error) {
	var i model.Image
	err := b.retryConflicts(ctx, func() (err error) {
		i, err = b.change(ctx, r, progress)
		return err
	})
	return i, err
}

func (b *Builder) change(ctx context.Context, r model.ImageSpec, progress func(string)) (model.Image, error) {
	i, err := b.mustFind(ctx, r)
	if err != nil {
		return i, err
	}
	if !i.BuiltAs(r.Name) {
		return i, notOurs(i)
	}
	if want := r.LabelsFor(i.OwnerID); !model.SameLabels(want, i.AllLabels) {
		progress("labelling image " + i.Name)
		if err := b.client.LabelImage(ctx, i, want); err != nil {
			return i, compute.WithAdvice("label image "+i.Name, err)
		}
	}
	if i.Family != r.Family {
		progress("setting the family of image " + i.Name)
		if err := b.client.SetImageFamily(ctx, i.Name, r.Family); err != nil {
			return i, compute.WithAdvice("set the family of image "+i.Name, err)
		}
	}
	return b.mustFind(ctx, r)
}

// Delete deletes an image if it still has the given build name and owner ID. It does nothing if the image does not
// exist or another resource has adopted it. Disks that were created from the image are not affected.
func (b *Builder) Delete(ctx context.Context, recipe, image, ownerID string, progress func(string)) error {
	i, err := b.client.FindImage(ctx, image)
	if err != nil {
		return compute.WithAdvice("image "+image, err)
	}
	if i == nil {
		return nil
	}
	if i.SpecName != recipe || i.OwnerID != ownerID {
		progress("image " + image + " is kept: another resource has adopted it")
		return nil
	}
	progress("deleting image " + image)
	return b.retryConflicts(ctx, func() error { return compute.WithAdvice("delete image "+image, b.client.DeleteImage(ctx, image)) })
}
