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
// The next build with the same name finds the leftovers of a killed build by their label and deletes them. Builds with
// different names may run concurrently. retire.go removes images.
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
	ServiceAccount      string
	Scopes              []string
	KeepFailed          bool // the machine keeps running if it cannot be provisioned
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
		ServiceAccount: o.ServiceAccount, Scopes: o.Scopes,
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
	f.start(func() error { return b.checkLocation(ctx, r.Location) })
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

// checkLocation checks that a storage location exists, which Google would report only after all steps.
func (b *Builder) checkLocation(ctx context.Context, location string) error {
	if !strings.Contains(location, "-") {
		return nil // a multi-region, or the default
	}
	_, err := b.client.GetRegion(ctx, location)
	return compute.WithAdvice("storage location "+location, err)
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

// named returns the images that were built under a name, with any content.
func (b *Builder) named(ctx context.Context, recipe string) ([]model.Image, error) {
	all, err := b.client.ListImages(ctx, fmt.Sprintf("labels.%s=%q", model.LabelImage, recipe))
	return slices.DeleteFunc(all, func(i model.Image) bool { return !i.BuiltAs(recipe) }), compute.WithAdvice("the images of "+recipe+" cannot be listed", err)
}

// Builds returns the existing images with the name and the content of r, including retired ones.
func (b *Builder) Builds(ctx context.Context, r model.ImageSpec) ([]model.Image, error) {
	all, err := b.named(ctx, r.Name)
	return slices.DeleteFunc(all, func(i model.Image) bool { return !r.Describes(i.Name) }), err
}

// Bake builds a new image, even if one with the same content exists, and retires those of killed builds. The image gets a random
// owner ID, which Retire requires. The error is a *KeptError if the build machine was kept.
func (b *Builder) Bake(ctx context.Context, r model.ImageSpec, with BuildInputs, progress func(string)) (model.Image, error) {
	cfg, err := b.check(r, with.Machine)
	if err != nil {
		return model.Image{}, err
	}
	existing, err := b.awaitImages(ctx, r.Name)
	if err != nil {
		return model.Image{}, err
	}
	if err := b.sweep(ctx, r.Name, with.Machine.Zone, model.BakePrefix, progress); err != nil {
		return model.Image{}, err
	}
	for _, i := range existing {
		if !i.Unfinished {
			continue
		}
		if err := b.Retire(ctx, r.Name, i.Name, i.OwnerID, progress); err != nil {
			return model.Image{}, err
		}
	}
	image := model.Image{Name: r.NextImage(existing), OwnerID: b.newID(), UsedIn: r.FamilyUsers(existing)}
	there, err := b.Find(ctx, image.Name)
	if err != nil {
		return model.Image{}, err
	}
	if there != nil {
		return model.Image{}, notOurs(*there)
	}
	path, source, err := b.client.ResolveImage(ctx, r.Source)
	if err != nil {
		return model.Image{}, compute.WithAdvice("image "+r.Source, err)
	}
	image.Source = model.PathOf(source.GetSelfLink(), b.place.Project)
	if cfg.ServiceAccount, err = b.platform(cfg).resolveAccount(ctx); err != nil {
		return model.Image{}, err
	}
	machine := b.machine(cfg, r)
	machine.Image = path
	err = b.build(ctx, cfg, r, image, machine, with, progress)
	if kept, ok := errors.AsType[*KeptError](err); ok {
		kept.HasImage = slices.ContainsFunc(existing, func(i model.Image) bool { return !i.Retired && !i.Unfinished })
		return model.Image{}, err
	}
	if b.killed && ctx.Err() != nil {
		return model.Image{}, errors.Join(err, context.Cause(ctx))
	}
	// Delete the machine even if the build failed or was canceled.
	rest, cancel := context.WithTimeout(context.WithoutCancel(ctx), sweepBound)
	defer cancel()
	if sweepErr := b.sweep(rest, r.Name, with.Machine.Zone, model.BakePrefix, progress); sweepErr != nil {
		return model.Image{}, errors.Join(err, sweepErr)
	}
	if err != nil {
		return model.Image{}, err
	}
	made, err := b.Change(rest, r, image.Name, func(string) {}) // removes the label "unfinished"
	if err != nil {                                             // the label may be gone nevertheless
		return model.Image{}, errors.Join(err, b.Retire(rest, r.Name, image.Name, image.OwnerID, progress))
	}
	return made, nil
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
		Account: cfg.ServiceAccount, Scopes: cfg.Scopes,
		Name: model.FitName(model.BakePrefix+r.Name, model.MaxName-randomIDLength-1) + "-" + b.newID(), Zone: n.Zone, MachineType: n.MachineType, Image: n.Image,
		Labels: model.With(r.Labels, model.LabelImage, r.Name), Tags: cfg.Tags, Subnetwork: cfg.SubnetworkPath(n), Public: cfg.External, BootGB: cfg.BootSizeGB, BootKey: cfg.DiskKey(),
		Metadata: model.With(nil, model.MetaAttributes, "TRUE", model.MetaOSLogin, model.MetadataFlag(cfg.OSLogin), model.MetaBlockKeys, model.MetadataFlag(true),
			model.MetaVia, string(cfg.SSHVia)),
	}
}

// build creates and provisions the build machine, and creates the image from its boot disk.
func (b *Builder) build(ctx context.Context, cfg model.Config, r model.ImageSpec, image model.Image, m model.Instance, in BuildInputs, progress func(string)) error {
	if project, err := b.client.GetProject(ctx); err == nil && cfg.OverridesOSLogin(compute.EnablesOSLogin(project)) {
		progress("machine " + m.Name + " disables the project's OS Login; set os_login to use it")
	}
	progress("creating machine " + m.Name + " in " + m.Zone + " from " + model.LastSegment(image.Source))
	if err := b.client.InsertInstance(ctx, cfg, m); err != nil {
		return compute.WithAdvice("create machine "+m.Name, err)
	}
	is, err := b.client.GetInstance(ctx, m.Zone, m.Name)
	if err != nil {
		return compute.WithAdvice("machine "+m.Name, err)
	}
	if image.Binary, err = b.provision(ctx, cfg, r, is, in, progress); err != nil {
		err = cfg.WithSudoAdvice(model.WithOtherWays(err))
		if in.Machine.KeepFailed && !errors.Is(ctx.Err(), context.Canceled) {
			return &KeptError{Err: err, Machine: is.Name, Login: b.place.LoginCommand(is)}
		}
		return err
	}
	progress("stopping machine " + m.Name)
	if err := b.client.ChangeInstance(ctx, model.Action{Do: model.StopInstance, Name: m.Name, Instance: m}); err != nil {
		return compute.WithAdvice("stop machine "+m.Name, err)
	}
	progress("creating image " + image.Name)
	return compute.WithAdvice("create image "+image.Name, b.client.InsertImage(ctx, r, image, m))
}

// provision logs in to the running build machine, runs the steps and seals it. It returns the SHA-256 of the binary.
func (b *Builder) provision(ctx context.Context, cfg model.Config, r model.ImageSpec, is model.Instance, in BuildInputs, progress func(string)) (string, error) {
	at := b.platform(cfg).sshNode(is)
	login, published := at, hostkeys.NewReader(b.client)
	machine := hostkeys.Machine{Instance: is, Announce: func(ctx context.Context, marker string) error {
		return cfg.Announce(ctx, login, b.place.Access, marker)
	}}
	progress("waiting for machine " + is.Name + " to publish its host keys")
	keys, err := published.Await(ctx, machine, cfg.BootTimeout)
	if err != nil {
		return "", err
	}
	at.HostKeys = keys
	at.MoreHostKeys = func(ctx context.Context) ([]string, error) { return published.Refresh(ctx, machine) }
	return b.bake(ctx, at, b.place.Access, ssh.BakeInputs{Binary: in.Binary, Steps: r.Steps, Secrets: in.Secrets}, progress)
}

// KeptError is the failure of a build whose machine still runs. Discard or the next build deletes the machine.
type KeptError struct {
	Err     error
	Machine string
	Login   string // a command that opens a shell on it
	// HasImage is set if an earlier build with this name still has an owner.
	HasImage bool
}

func (e *KeptError) Error() string { return e.Err.Error() }

func (e *KeptError) Unwrap() error { return e.Err }

// LeftoverMachine returns the machine that a failed or killed build with this name has left, or the empty string.
func (b *Builder) LeftoverMachine(ctx context.Context, recipe string) (string, error) {
	found, err := b.client.List(ctx, fmt.Sprintf("labels.%s=%q", model.LabelImage, recipe))
	if err != nil {
		return "", compute.WithAdvice("the resources of image "+recipe+" cannot be inspected", err)
	}
	for _, i := range found.Instances {
		if strings.HasPrefix(i.Name, model.BakePrefix) {
			return i.Name, nil
		}
	}
	return "", nil
}

// Discard deletes a leftover machine. It does not disturb a later build with the same name.
func (b *Builder) Discard(ctx context.Context, recipe, zone, machine string, progress func(string)) error {
	return b.sweep(ctx, recipe, zone, machine, progress)
}

// mustFind returns the named image, or an error if it does not exist.
func (b *Builder) mustFind(ctx context.Context, name string) (model.Image, error) {
	i, err := b.Find(ctx, name)
	switch {
	case err != nil:
		return model.Image{}, err
	case i == nil:
		return model.Image{}, &problem.Cause{What: "image " + name, Err: fmt.Errorf("%w: it was deleted during the apply", model.ErrNotFound), Next: "Apply again."}
	}
	return *i, nil
}

// awaitImages returns the images that were built under a name, once all are ready. It deletes failed images, and waits for those
// that an interrupted run is creating or deleting.
func (b *Builder) awaitImages(ctx context.Context, recipe string) ([]model.Image, error) {
	const patience = 15 * time.Minute
	give := time.Now().Add(patience)
	for pause := b.client.InitialBackoff; ; pause = min(pause*2, 5*time.Second) {
		all, err := b.named(ctx, recipe)
		k := slices.IndexFunc(all, func(i model.Image) bool { return i.Status != "READY" })
		if err != nil || k < 0 {
			return all, err
		}
		switch i := all[k]; {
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

// sweep deletes the temporary machines and disks of the named build whose names start with prefix. It fails if the given zone does
// not respond. Leftovers in other unresponsive zones remain for a later run.
func (b *Builder) sweep(ctx context.Context, recipe, zone, prefix string, progress func(string)) error {
	filter := fmt.Sprintf("labels.%s=%q", model.LabelImage, recipe)
	for range rounds {
		found, err := b.client.List(ctx, filter)
		if err != nil {
			return compute.WithAdvice("the resources of image "+recipe+" cannot be inspected", err)
		}
		if slices.Contains(found.Unresponsive, zone) {
			return &problem.Cause{What: "the resources of image " + recipe + " cannot be inspected", Err: fmt.Errorf("%w: %s", model.ErrZoneUnresponsive, zone), Next: "Use another zone, or try again later."}
		}
		machines := slices.DeleteFunc(found.Instances, func(i model.Instance) bool { return !strings.HasPrefix(i.Name, prefix) })
		disks := slices.DeleteFunc(found.Disks, func(d model.Disk) bool { return !strings.HasPrefix(d.Name, prefix) })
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

// Change sets the named image's family and labels to those of r.
func (b *Builder) Change(ctx context.Context, r model.ImageSpec, name string, progress func(string)) (model.Image, error) {
	var i model.Image
	err := b.retryConflicts(ctx, func() (err error) {
		i, err = b.change(ctx, r, name, progress)
		return err
	})
	return i, err
}

func (b *Builder) change(ctx context.Context, r model.ImageSpec, name string, progress func(string)) (model.Image, error) {
	i, err := b.mustFind(ctx, name)
	if err != nil {
		return i, err
	}
	if !i.BuiltAs(r.Name) {
		return i, notOurs(i)
	}
	if want := r.LabelsFor(i); !model.SameLabels(want, i.AllLabels) {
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
	return b.mustFind(ctx, name)
}
