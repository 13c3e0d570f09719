// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	computeapi "cloud.google.com/go/compute/apiv1"
	"cloud.google.com/go/compute/apiv1/computepb"
	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/compute"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/hostkeys"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model/modeltest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/ssh"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
)

var (
	testImageSpec    = model.ImageSpec{Name: "base", Source: modeltest.Debian, Family: "base", Steps: []agentapi.Step{{Name: "packages", Shell: &agentapi.ShellStep{Script: "true"}}}}
	testBuildMachine = BuildMachine{Zone: "us-east4-a", MachineType: "e2-medium", Network: "default", User: "ops", OSLogin: true, KMSKey: emulator.Key}
)

// baked returns a stub for provisioning the build machine, which returns err.
func baked(err error) func(context.Context, ssh.Node, ssh.Access, ssh.BakeInputs, func(string)) (string, error) {
	return func(context.Context, ssh.Node, ssh.Access, ssh.BakeInputs, func(string)) (string, error) {
		return "b1a2", err
	}
}

// builder returns an image builder that provisions its machines with bake.
func (c *cloud) builder(bake func(context.Context, ssh.Node, ssh.Access, ssh.BakeInputs, func(string)) (string, error)) *Builder {
	c.t.Helper()
	b := c.open().Builder()
	b.bake = bake
	return b
}

func (c *cloud) bake() model.Image {
	c.t.Helper()
	i, err := c.builder(baked(nil)).Bake(c.t.Context(), testImageSpec, BuildInputs{Machine: testBuildMachine}, func(string) {})
	if err != nil {
		c.t.Fatal(err)
	}
	return i
}

// images describes the project's images, one per line.
func (c *cloud) images() (lines []string) {
	c.t.Helper()
	for row, err := range c.google().images.List(c.t.Context(), &computepb.ListImagesRequest{Project: modeltest.Project}).All() {
		if err != nil {
			c.t.Fatal(err)
		}
		i := compute.ImageOf(row)
		line := fmt.Sprintf("image %s: %s, %s", i.Name, i.Status, i.Family)
		if i.OwnerID != "" {
			line += ", held"
		}
		for _, k := range sortedKeys(i.Labels) {
			line += ", " + k + "=" + i.Labels[k]
		}
		lines = append(lines, line)
	}
	return lines
}

// TestBake checks that the image is created from a provisioned machine's disk, and that no temporary resource remains.
// A second build creates another image, which only its owner can delete.
func TestBake(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	var said []string
	var at ssh.Node
	var got ssh.BakeInputs
	b := c.builder(func(_ context.Context, n ssh.Node, _ ssh.Access, in ssh.BakeInputs, _ func(string)) (string, error) {
		at, got = n, in
		return "b1a2", nil
	})
	with := BuildInputs{Machine: testBuildMachine, Binary: "/bin/holdfast", Secrets: agentapi.Secrets{"token": "t"}}
	first, err := b.Bake(t.Context(), testImageSpec, with, func(line string) { said = append(said, line) })
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(ssh.BakeInputs{Binary: "/bin/holdfast", Steps: testImageSpec.Steps, Secrets: agentapi.Secrets{"token": "t"}}, got); diff != "" {
		t.Error(diff)
	}
	if at.User != "ops" || at.Address == "" || !slices.Equal(at.HostKeys, []string{modeltest.HostKeyType + " " + modeltest.HostKey}) {
		t.Errorf("logged in to %+v", at)
	}
	if at.MoreHostKeys == nil {
		t.Error("MoreHostKeys is nil, so keys that are published later would be missed")
	}
	if first.Name != testImageSpec.Image() || first.SpecName != "base" || first.Family != "base" || first.Binary != "b1a2" || first.SizeGB != 10 ||
		!strings.HasPrefix(first.Source, "projects/debian-cloud/global/images/debian-12-") {
		t.Errorf("unexpected image: %+v", first)
	}
	if left := summary(c.project()); len(left) > 0 {
		t.Errorf("left: %v", left)
	}
	for _, part := range []string{"creating machine holdfast-bake-base-h", "waiting for machine", "stopping machine", "creating image base-", "delete machine holdfast-bake-base-h"} {
		if !slices.ContainsFunc(said, func(line string) bool { return strings.HasPrefix(line, part) }) {
			t.Errorf("no progress line starts with %q: %q", part, said)
		}
	}

	b.bake = func(context.Context, ssh.Node, ssh.Access, ssh.BakeInputs, func(string)) (string, error) {
		return "c3d4", nil
	}
	second, err := b.Bake(t.Context(), testImageSpec, with, silently)
	if err != nil || second.Name != first.Name+"-2" || second.Binary != "c3d4" {
		t.Fatalf("got %+v, %v, want a new image", second, err)
	}
	for _, tc := range []struct {
		ownerID string
		want    int
	}{{first.OwnerID, 2}, {second.OwnerID, 1}, {second.OwnerID, 1}} {
		if _, err := destroyImage(t.Context(), b, model.Image{SpecName: "base", Name: second.Name, OwnerID: tc.ownerID}); err != nil || len(c.images()) != tc.want {
			t.Errorf("deleted with %s: %v, %v", tc.ownerID, err, c.images())
		}
	}
	c.requireImages(first.Name)
}

// The build machine gets its service account, and the image its storage location and the projects that use it.
func TestBakeOptions(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	r, with := testImageSpec, BuildInputs{Machine: testBuildMachine}
	r.Location, r.UsedIn, with.Machine.ServiceAccount = "us-west2", []string{"example.com:acme"}, "default"
	var running model.Instance
	b := c.builder(func(context.Context, ssh.Node, ssh.Access, ssh.BakeInputs, func(string)) (string, error) {
		running = c.project().Instances[0]
		return "b1a2", nil
	})
	i, err := b.Bake(t.Context(), r, with, silently)
	if err != nil || i.Location != "us-west2" || !slices.Equal(i.UsedIn, r.UsedIn) || len(i.Labels) > 0 {
		t.Errorf("got %+v, %v", i, err)
	}
	if !strings.HasSuffix(running.Account, "-compute@developer.gserviceaccount.com") || !slices.Equal(running.Scopes, []string{model.DefaultScope}) {
		t.Errorf("the machine had the account %q with %v", running.Account, running.Scopes)
	}
}

// A failed build keeps its machine on request, unless it was interrupted. The next build deletes that machine, and so does Discard.
func TestBakeKeepsMachine(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	with := BuildInputs{Machine: testBuildMachine}
	with.Machine.KeepFailed = true
	failure := errors.New("exit 3")
	b := c.builder(baked(failure))
	var names []string
	for range 2 {
		_, err := b.Bake(t.Context(), testImageSpec, with, silently)
		kept, ok := errors.AsType[*KeptError](err)
		if left := c.project().Instances; !ok || !errors.Is(err, failure) || len(left) != 1 || left[0].Name != kept.Machine || left[0].Status != "RUNNING" {
			t.Fatalf("got %v with %v", err, left)
		}
		if found, err := b.LeftoverMachine(t.Context(), "base"); found != kept.Machine || err != nil || kept.HasImage {
			t.Errorf("found %q, %v, after %+v", found, err, *kept)
		}
		names = append(names, kept.Machine)
	}
	for k, want := range []int{1, 0} {
		if err := b.Discard(t.Context(), "base", with.Machine.Zone, names[k], silently); err != nil || len(c.project().Disks) != want {
			t.Errorf("after machine %d was discarded: %v, %v", k+1, err, summary(c.project()))
		}
	}

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	b.bake = func(context.Context, ssh.Node, ssh.Access, ssh.BakeInputs, func(string)) (string, error) {
		cancel()
		return "", ctx.Err()
	}
	if _, err := b.Bake(ctx, testImageSpec, with, silently); !errors.Is(err, context.Canceled) || len(summary(c.project())) > 0 {
		t.Errorf("got %v with %v", err, summary(c.project()))
	}
}

// A failed or interrupted build leaves neither a machine nor an image.
func TestBakeFails(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	failure := &problem.Cause{What: "the step", Err: errors.New("exit 3"), Next: "Mend it."}
	_, err := c.builder(baked(failure)).Bake(t.Context(), testImageSpec, BuildInputs{Machine: testBuildMachine}, func(string) {})
	if !errors.Is(err, failure) {
		t.Error(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	_, err = c.builder(func(ctx context.Context, _ ssh.Node, _ ssh.Access, _ ssh.BakeInputs, _ func(string)) (string, error) {
		cancel()
		return "", ctx.Err()
	}).Bake(ctx, testImageSpec, BuildInputs{Machine: testBuildMachine}, func(string) {})
	if !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	if left := append(summary(c.project()), c.images()...); len(left) > 0 {
		t.Errorf("left: %v", left)
	}
}

// An image with the same name that Holdfast did not build is neither replaced nor deleted.
func TestNotOurs(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	c.outOfBand("disks.insert", func(g *google, ctx context.Context, id *string) (*computeapi.Operation, error) {
		return g.disks.Insert(ctx, &computepb.InsertDiskRequest{Project: modeltest.Project, Zone: "us-east4-a", RequestId: id, DiskResource: &computepb.Disk{Name: new("d"), SizeGb: new(int64(10))}})
	})
	c.outOfBand("images.insert", func(g *google, ctx context.Context, id *string) (*computeapi.Operation, error) {
		return g.images.Insert(ctx, &computepb.InsertImageRequest{Project: modeltest.Project, RequestId: id,
			ImageResource: &computepb.Image{Name: new(testImageSpec.Image()), SourceDisk: new("zones/us-east4-a/disks/d")}})
	})
	before := c.images()
	b := c.builder(baked(nil))
	if err := b.Preflight(t.Context(), testImageSpec, testBuildMachine, ""); !errors.Is(err, model.ErrTaken) {
		t.Error(err)
	}
	if _, err := b.Bake(t.Context(), testImageSpec, BuildInputs{Machine: testBuildMachine}, func(string) {}); !errors.Is(err, model.ErrTaken) {
		t.Error(err)
	}
	if _, err := destroyImage(t.Context(), b, model.Image{SpecName: "base", Name: testImageSpec.Image()}); err != nil {
		t.Error(err)
	}
	if diff := cmp.Diff(before, c.images()); diff != "" {
		t.Error(diff)
	}
}

// Preflight reports all problems and changes nothing.
func TestBakePreflight(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	b := c.builder(baked(nil))
	if err := b.Preflight(t.Context(), testImageSpec, testBuildMachine, ""); err != nil {
		t.Error(err)
	}
	for name, tc := range map[string]struct {
		change func(*model.ImageSpec, *BuildMachine)
		want   []string
	}{
		"every field is invalid": {func(r *model.ImageSpec, o *BuildMachine) {
			*r = model.ImageSpec{Name: "Base", Source: "Debian", Family: "-", Labels: map[string]string{"holdfast-x": "", "A": "b"}}
			*o = BuildMachine{Network: "default", Tags: []string{"A"}}
		}, []string{`name "Base"`, `source image "Debian"`, `family "-"`, "holdfast-x", `label "A"`, "zone", "machine type", "user", `tag "A"`}},
		"too long":     {func(r *model.ImageSpec, _ *BuildMachine) { r.Name = strings.Repeat("a", model.MaxSpecName+1) }, []string{"up to 52"}},
		"zone":         {func(_ *model.ImageSpec, o *BuildMachine) { o.Zone = "us-east9-z" }, []string{"zone us-east9-z: it does not exist"}},
		"machine type": {func(_ *model.ImageSpec, o *BuildMachine) { o.MachineType = "z9-mega" }, []string{"machine type z9-mega in us-east4-a"}},
		"source": {func(r *model.ImageSpec, _ *BuildMachine) {
			r.Source = "projects/debian-cloud/global/images/family/debian-1"
		}, []string{"debian-1"}},
		"network":      {func(_ *model.ImageSpec, o *BuildMachine) { o.Network = "none" }, []string{"network none"}},
		"subnetwork":   {func(_ *model.ImageSpec, o *BuildMachine) { o.Network, o.Subnetwork = "", "none" }, []string{"subnetwork none: "}},
		"type of disk": {func(_ *model.ImageSpec, o *BuildMachine) { o.DiskType = "floppy" }, []string{"floppy"}},
		"location":     {func(r *model.ImageSpec, _ *BuildMachine) { r.Location = "us-east9" }, []string{"storage location us-east9"}},
		"no network":   {func(_ *model.ImageSpec, o *BuildMachine) { o.Network = "" }, []string{"network"}},
	} {
		t.Run(name, func(t *testing.T) {
			r, o := testImageSpec, testBuildMachine
			tc.change(&r, &o)
			err := b.Preflight(t.Context(), r, o, "")
			for _, want := range tc.want {
				if err == nil || !strings.Contains(err.Error(), want) {
					t.Errorf("the error does not contain %q: %v", want, err)
				}
			}
		})
	}
	for want, change := range map[error]func(*model.ImageSpec, *BuildMachine){
		errArch: func(r *model.ImageSpec, _ *BuildMachine) {
			r.Source = "projects/debian-cloud/global/images/family/debian-13-arm64"
		},
		errImageLarge: func(r *model.ImageSpec, _ *BuildMachine) { r.SizeGB = 5 },
		errRegion: func(_ *model.ImageSpec, o *BuildMachine) {
			o.Subnetwork = "projects/" + modeltest.Project + "/regions/us-west2/subnetworks/default"
		},
	} {
		r, o := testImageSpec, testBuildMachine
		change(&r, &o)
		if err := b.Preflight(t.Context(), r, o, ""); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
	for _, call := range c.Calls() {
		if !reads(call.Method) {
			t.Errorf("%s was called", call.Method)
		}
	}
}

// An image's name changes with its content, but not with its family or labels.
func TestImageName(t *testing.T) {
	name := testImageSpec.Image()
	if len(name) != len("base-")+model.FingerprintLength || !model.NamePattern.MatchString(name) {
		t.Error(name)
	}
	for what, change := range map[string]func(*model.ImageSpec){
		"source":  func(r *model.ImageSpec) { r.Source += "x" },
		"size":    func(r *model.ImageSpec) { r.SizeGB = 20 },
		"steps":   func(r *model.ImageSpec) { r.Steps = append(slices.Clone(r.Steps), agentapi.Step{Name: "x"}) },
		"trigger": func(r *model.ImageSpec) { r.Triggers = map[string]string{"version": "2"} },
	} {
		r := testImageSpec
		if change(&r); r.Image() == name {
			t.Errorf("%s: %s", what, r.Image())
		}
	}
	r := testImageSpec
	r.Family, r.Labels = "x", map[string]string{"x": "y"}
	if r.Image() != name {
		t.Errorf("family and labels: %s", r.Image())
	}
}

// A machine that publishes no host keys is deleted, and the error includes its last serial console output.
func TestBakeSilent(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	c.guests.silent.Store("*", nil)
	b := c.builder(baked(nil))
	b.place.BootTimeout = 50 * time.Millisecond
	_, err := b.Bake(t.Context(), testImageSpec, BuildInputs{Machine: testBuildMachine}, func(string) {})
	if !errors.Is(err, hostkeys.ErrNone) || !strings.Contains(err.Error(), "login:") {
		t.Error(err)
	}
	if left := append(summary(c.project()), c.images()...); len(left) > 0 {
		t.Errorf("left: %v", left)
	}
}

// The cleanup waits for a machine that stays busy for more than a few rounds.
func TestBakeWaits(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	const refusals = 2 * rounds
	for call := range refusals {
		c.Inject(emulator.Fault{Method: "compute.instances.delete", Call: call + 1,
			HTTP: &emulator.HTTPError{Status: 400, Reason: "resourceNotReady", Message: "The resource is not ready"}})
	}
	c.bake()
	if left := summary(c.project()); len(left) > 0 {
		t.Errorf("left: %v", left)
	}
}
