// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	computeapi "cloud.google.com/go/compute/apiv1"
	"cloud.google.com/go/compute/apiv1/computepb"
	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model/modeltest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
)

func silently(string) {}

// bootsFrom makes all machines boot an image.
func bootsFrom(image string) func(*model.Config) {
	return func(c *model.Config) { c.Image = image }
}

// destroyImage makes the calls of holdfast_image's Delete.
func destroyImage(ctx context.Context, b *Builder, i model.Image) ([]model.Retention, error) {
	if err := b.Retire(ctx, i.SpecName, i.Name, i.OwnerID, silently); err != nil {
		return nil, err
	}
	return b.Collect(ctx, i.SpecName, silently)
}

// retire destroys an image's resource, and returns what may still need the image.
func (c *cloud) retire(i model.Image) string {
	c.t.Helper()
	kept, err := destroyImage(c.t.Context(), c.builder(nil), i)
	if err != nil {
		c.t.Fatal(err)
	}
	for _, k := range kept {
		if k.Image == i.Name {
			return strings.Join(k.NeededBy, "; ")
		}
	}
	return ""
}

// requireImages compares the project's images with lines such as "NAME deprecated".
func (c *cloud) requireImages(want ...string) {
	c.t.Helper()
	all, err := c.google().ListImages(c.t.Context(), "")
	if err != nil {
		c.t.Fatal(err)
	}
	var got []string
	for _, i := range all {
		if i.Deprecated {
			i.Name += " deprecated"
		}
		got = append(got, i.Name)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		c.t.Fatalf("images (-want +got):\n%s", diff)
	}
}

// loseMachine deletes a machine with its boot disk.
func (c *cloud) loseMachine(zone, name string) {
	c.t.Helper()
	c.outOfBand("instances.delete", func(g *google, ctx context.Context, id *string) (*computeapi.Operation, error) {
		return g.instances.Delete(ctx, &computepb.DeleteInstanceRequest{Project: modeltest.Project, Zone: zone, Instance: name, RequestId: id})
	})
}

// An image outlives its resource while a cluster needs it, even if the cluster's only machine is lost at that moment. The apply that
// moves the cluster to another image deletes it. A destroy does not, because it may be half of a replacement.
// It fails if Collect ignores model.Retain.
func TestImageInUse(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	cluster := modeltest.Cluster("a")
	first := c.bake()
	c.ensure(c.open(bootsFrom(first.Path())), cluster)
	second := c.bake()
	if by := c.retire(first); by != "machine orders-a" {
		t.Errorf("needed by %q", by)
	}
	c.requireImages(first.Name+" deprecated", second.Name)

	c.loseMachine("us-east4-a", "orders-a")
	third := c.bake()
	if by := c.retire(second); !strings.Contains(by, "has no machine") {
		t.Errorf("needed by %q", by)
	}
	c.requireImages(first.Name+" deprecated", second.Name+" deprecated", third.Name)
	c.ensure(c.open(bootsFrom(first.Path())), cluster)
	c.requireImages(first.Name+" deprecated", third.Name)

	c.ensure(c.open(bootsFrom(third.Path())), cluster)
	c.requireImages(third.Name)
	c.retire(third)
	c.requireImages(third.Name + " deprecated")
	if err := c.unconfigured().Destroy(t.Context(), cluster.ID, nil); err != nil {
		t.Fatal(err)
	}
	c.requireImages(third.Name + " deprecated")
}

// A cluster that names a family can recreate a machine between the destruction of the family's only image and the next build.
func TestLastImageOfFamily(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	first := c.bake()
	p, cluster := c.open(bootsFrom(first.FamilyPath())), modeltest.Cluster("a")
	c.ensure(p, cluster)
	c.retire(first)
	c.loseMachine("us-east4-a", "orders-a")
	c.ensure(p, cluster)
	c.requireImages(first.Name)

	second := c.bake()
	if _, err := p.Builder().Collect(t.Context(), "base", silently); err != nil {
		t.Fatal(err)
	}
	c.requireImages(first.Name+" deprecated", second.Name)
}

func TestImageOfTemplate(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	image := c.bake()
	template := func(name, source string) *computepb.InstanceTemplate {
		return &computepb.InstanceTemplate{Name: &name, Properties: &computepb.InstanceProperties{MachineType: new("e2-small"),
			Disks: []*computepb.AttachedDisk{{Boot: new(true), InitializeParams: &computepb.AttachedDiskInitializeParams{SourceImage: &source}}}}}
	}
	global, regional := dial(c, computeapi.NewInstanceTemplatesRESTClient), dial(c, computeapi.NewRegionInstanceTemplatesRESTClient)
	c.outOfBand("instanceTemplates.insert", func(_ *google, ctx context.Context, id *string) (*computeapi.Operation, error) {
		return global.Insert(ctx, &computepb.InsertInstanceTemplateRequest{Project: modeltest.Project, RequestId: id,
			InstanceTemplateResource: template("api", "global/images/"+image.Name)})
	})
	c.outOfBand("regionInstanceTemplates.insert", func(_ *google, ctx context.Context, id *string) (*computeapi.Operation, error) {
		return regional.Insert(ctx, &computepb.InsertRegionInstanceTemplateRequest{Project: modeltest.Project, Region: "us-east4", RequestId: id,
			InstanceTemplateResource: template("web", "https://www.googleapis.com/compute/v1/"+image.Path())})
	})
	if by := c.retire(image); by != "instance template api; instance template web" {
		t.Errorf("needed by %q", by)
	}
	c.requireImages(image.Name + " deprecated")
	c.outOfBand("instanceTemplates.delete", func(_ *google, ctx context.Context, id *string) (*computeapi.Operation, error) {
		return global.Delete(ctx, &computepb.DeleteInstanceTemplateRequest{Project: modeltest.Project, InstanceTemplate: "api", RequestId: id})
	})
	c.outOfBand("regionInstanceTemplates.delete", func(_ *google, ctx context.Context, id *string) (*computeapi.Operation, error) {
		return regional.Delete(ctx, &computepb.DeleteRegionInstanceTemplateRequest{Project: modeltest.Project, Region: "us-east4", InstanceTemplate: "web", RequestId: id})
	})
	c.retire(image)
	c.requireImages()
}

// What cannot be read keeps the image.
func TestUsesAreUnknown(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	image := c.bake()
	for _, permission := range []string{"compute.instances.list", "compute.disks.list", "compute.instanceTemplates.list"} {
		c.Deny(modeltest.Project, permission)
		if _, err := destroyImage(t.Context(), c.builder(nil), image); !errors.Is(err, model.ErrPermission) {
			t.Errorf("without %s: %v", permission, err)
		}
	}
	c.Deny(modeltest.Project, "compute.addresses.list")
	if by := c.retire(image); !strings.Contains(by, "compute.addresses.list") {
		t.Errorf("needed by %q", by)
	}
	c.Deny(modeltest.Project)
	c.SetOut("us-west2-a", true)
	if by := c.retire(image); !strings.Contains(by, "us-west2-a") {
		t.Errorf("needed by %q", by)
	}
	c.requireImages(image.Name)
	c.SetOut("us-west2-a", false)
	c.retire(image)
	c.requireImages()
}

// A cluster's credentials need no permission for the removal of images.
func TestClusterCannotCollect(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	image := c.bake()
	p, cluster := c.open(bootsFrom(image.Path())), modeltest.Cluster("a")
	c.ensure(p, cluster)
	c.retire(image)
	c.Deny(modeltest.Project, "compute.images.list")
	p.usesChanged.Store(true)
	var said []string
	if err := p.Narrow(t.Context(), cluster, func(line string) { said = append(said, line) }); err != nil {
		t.Fatal(err)
	}
	if len(said) == 0 || !strings.HasPrefix(said[0], "retired images were not removed") {
		t.Errorf("the steps are %q", said)
	}
}

// A cluster records its project on an image of another project, or else its plan warns. The image is then kept for it.
func TestImageOfAnotherProject(t *testing.T) {
	const project = "acme-images"
	images := newLenientCloud(t, emulator.Config{Project: project})
	// The cluster's emulator needs its own entry for the image in order to create disks.
	production := newLenientCloud(t, emulator.Config{Images: []emulator.PublicImage{{Project: project, Name: testImageSpec.Image(), SizeGB: 10, UEFI: true}}})
	both := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.URL.Path, "/projects/"+project) {
			images.ServeHTTP(w, r)
		} else {
			production.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(both.Close)
	images.url, production.url = both.URL, both.URL
	b := images.open(func(c *model.Config) { c.Project = project }).Builder()
	b.bake = baked(nil)
	machine := testBuildMachine
	machine.KMSKey = ""
	image, err := b.Bake(t.Context(), testImageSpec, BuildInputs{Machine: machine}, silently)
	if err != nil {
		t.Fatal(err)
	}

	p, cluster := production.open(bootsFrom(project+"/"+image.Name)), modeltest.Cluster("a")
	const unclaimed = "The image can be deleted while the machines need it"
	warns := func() bool {
		return slices.ContainsFunc(p.Notices(t.Context(), cluster, nil), func(e problem.Error) bool { return e.What == unclaimed })
	}
	images.Deny(project, "compute.images.setLabels")
	if !warns() {
		t.Error("no warning without the permission")
	}
	production.ensure(p, cluster)
	requireTitles(t, p.StandingNotices(t.Context(), cluster), unclaimed)
	images.Deny(project)
	production.loseMachine("us-east4-a", "orders-a")
	if warns() {
		t.Error("a warning although the apply records the use")
	}
	production.ensure(p, cluster)
	requireTitles(t, p.StandingNotices(t.Context(), cluster))

	if _, err := b.Change(t.Context(), testImageSpec, image.Name, silently); err != nil {
		t.Fatal(err)
	}
	requireKept := func(want string) {
		t.Helper()
		kept, err := destroyImage(t.Context(), b, image)
		if err != nil || len(kept) != 1 || !strings.Contains(kept[0].NeededBy[0], want) {
			t.Fatalf("got %v, %v, want it kept for %q", kept, err, want)
		}
	}
	requireKept("project holdfast-test: machine orders-a")
	next, err := b.Bake(t.Context(), testImageSpec, BuildInputs{Machine: machine}, silently)
	if err != nil || !slices.Equal(next.UsedIn, []string{modeltest.Project}) {
		t.Errorf("the next image of the family: %+v, %v", next, err)
	}
	if err := p.Destroy(t.Context(), cluster.ID, nil); err != nil {
		t.Fatal(err)
	}
	production.Deny(modeltest.Project, "compute.disks.list")
	requireKept("cannot be searched")
	production.Deny(modeltest.Project)
	if _, err := b.Collect(t.Context(), "base", silently); err != nil {
		t.Fatal(err)
	}
	if left, err := b.Find(t.Context(), image.Name); left != nil || err != nil {
		t.Errorf("left: %v, %v", left, err)
	}
}
