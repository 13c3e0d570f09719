// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs

package gce

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	compute "cloud.google.com/go/compute/apiv1"
	"cloud.google.com/go/compute/apiv1/computepb"
	"github.com/googleapis/gax-go/v2"
	"golang.org/x/crypto/ssh"
	"golang.org/x/oauth2"
	"google.golang.org/api/iterator"
	"google.golang.org/api/option"

	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/containers"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/gcloud"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/guests"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/world"
	"github.com/holdfastdb/terraform-provider-holdfast/test/planned"
	"github.com/holdfastdb/terraform-provider-holdfast/test/terraform"
)

// namePrefix is the prefix of all test clusters' names.
const namePrefix = "acc-"

// cloud is a test project, with API clients that bypass Terraform.
type cloud struct {
	t       testing.TB
	project string
	name    string // the cluster's name
	tf      *terraform.Dir
	signer  ssh.Signer // kept in memory, because the key file is deleted before failure diagnostics run
	keyFile string
	zones   map[string]string

	instances *compute.InstancesClient
	disks     *compute.DisksClient
	firewalls *compute.FirewallsClient
	images    *compute.ImagesClient
	addresses *compute.AddressesClient

	// These fields are set only for an emulated project.
	server   *emulator.Server
	endpoint string
	machines machines
	outside  bool // as in kind
}

// machines runs the instances of an emulated project.
type machines interface {
	emulator.Machines
	io.Closer
}

// kind configures an emulated project, which is strict by default.
type kind struct {
	permissive  bool
	brandNew    bool // not even established
	filtersHost bool // Terraform and the test need firewall rules too
	outside     bool // Terraform runs outside the machines' network
	config      emulator.Config
	open        func(context.Context, *world.World) (machines, error) // if nil, instances are only API records
}

var (
	ofContainers = kind{open: func(ctx context.Context, w *world.World) (machines, error) { return containers.New(ctx, w) }}
	ofGuests     = kind{open: func(ctx context.Context, w *world.World) (machines, error) { return guests.New(ctx, w) }}.lenient() // their image lacks OS Login
)

// lenient returns k without the rules of the strict project.
func (k kind) lenient() kind {
	k.permissive = true
	return k
}

// fromLaptop returns k with Terraform outside the machines' network.
func (k kind) fromLaptop() kind {
	k.outside = true
	return k
}

// records returns a project whose instances do not run, for tests that need no machines.
func records(c emulator.Config) kind { return kind{config: c} }

// newCloud returns a project that does not contain the test's cluster yet, and prepares examples/gce for it.
func newCloud(t testing.TB, k kind) *cloud {
	t.Helper()
	c := &cloud{t: t, project: os.Getenv(projectVariable), zones: map[string]string{"a": "us-east4-a", "b": "us-west2-b", "c": "us-central1-a"}}
	c.name = namePrefix + strconv.FormatInt(time.Now().UnixNano()%1e9, 36)
	var options []option.ClientOption
	if c.project == "" && here == nil && k.open != nil {
		t.Skip(missing)
	}
	endpoint := os.Getenv("HOLDFAST_GCE_ENDPOINT") // an emulator outside of this process stands in for Google
	if c.project == "" {
		endpoint = c.emulate(k)
	}
	if endpoint != "" {
		options = []option.ClientOption{option.WithEndpoint(endpoint + emulator.AdminPath), option.WithoutAuthentication()}
	}
	if token := k.config.Token; token != "" {
		options[1] = option.WithTokenSource(oauth2.StaticTokenSource(&oauth2.Token{AccessToken: token}))
	}
	c.tf = terraform.New(t, "gce")
	c.tf.Env = append(c.tf.Env, emulatorEnv(t, endpoint)...)
	if c.server != nil {
		c.tf.Record = c.record
	}
	file := filepath.Join(t.TempDir(), "key")
	if out, err := exec.CommandContext(t.Context(), "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", file).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	key, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if c.signer, err = ssh.ParsePrivateKey(key); err != nil {
		t.Fatal(err)
	}
	c.keyFile = file
	c.configure("private_key_file", file)
	c.configure("project", c.project)
	c.configure("name", c.name)
	c.configure("deletion_protection", "false")
	c.configure("zones", fmt.Sprintf(`{ a = %q, b = %q, c = %q }`, c.zones["a"], c.zones["b"], c.zones["c"]))
	c.label("none")
	if c.server != nil && !k.permissive {
		c.server.AddLogin(emulator.Login{User: "ops", Key: strings.TrimSpace(string(ssh.MarshalAuthorizedKey(c.signer.PublicKey())))})
		c.configure("os_login_user", "ops")
		c.configure("kms_key", emulator.Key)
	}
	if !k.outside {
		c.tf.File(t, "ssh_via.auto.tfvars", "ssh_via = null\n")
	}
	if c.server == nil { // Terraform is elsewhere
		c.configure("external_addresses", "true")
		c.configure("ssh_ranges", `["`+os.Getenv("HOLDFAST_ACC_GCE_SSH_RANGE")+`"]`)
	}
	if c.instances, err = compute.NewInstancesRESTClient(t.Context(), options...); err != nil {
		t.Fatal(err)
	}
	if c.disks, err = compute.NewDisksRESTClient(t.Context(), options...); err != nil {
		t.Fatal(err)
	}
	if c.firewalls, err = compute.NewFirewallsRESTClient(t.Context(), options...); err != nil {
		t.Fatal(err)
	}
	if c.addresses, err = compute.NewAddressesRESTClient(t.Context(), options...); err != nil {
		t.Fatal(err)
	}
	if c.images, err = compute.NewImagesRESTClient(t.Context(), options...); err != nil {
		t.Fatal(err)
	}
	if c.server == nil { // the project outlives the test
		name := c.name
		t.Cleanup(func() {
			if gone := c.sweep(name, time.Now().Add(time.Hour)); len(gone) > 0 {
				t.Log("removed:", gone)
			}
		})
	}
	return c
}

// emulatorEnv returns the variables with which Terraform uses an emulator and its gcloud. endpoint is empty for a real project.
func emulatorEnv(t testing.TB, endpoint string) []string {
	t.Helper()
	if endpoint == "" {
		return nil
	}
	bin := t.TempDir()
	must(t, gcloud.Install(bin))
	return []string{"HOLDFAST_GCE_ENDPOINT=" + endpoint, "PATH=" + bin + string(os.PathListSeparator) + os.Getenv("PATH")}
}

// emulate starts an emulated project and returns its endpoint.
func (c *cloud) emulate(k kind) string {
	c.t.Helper()
	config := k.config
	config.Delay, config.NewServiceAccounts = 50*time.Millisecond, []string{account}
	if !k.brandNew {
		config = emulator.Established(config)
	}
	if !k.permissive {
		config = emulator.Strict(config)
	}
	var err error
	if k.open != nil {
		if c.machines, err = k.open(c.t.Context(), here); err != nil {
			c.t.Fatal(err)
		}
		config.Machines = c.machines
		config.Enforce = (&world.Firewall{FiltersHost: k.filtersHost, Outside: k.outside}).Enforce
	}
	if c.server, err = emulator.New(config); err != nil {
		c.t.Fatal(err)
	}
	c.project = cmp.Or(config.Project, "holdfast-test")
	c.outside = k.outside
	web := httptest.NewServer(c.server)
	c.t.Cleanup(func() {
		c.server.Close()
		web.CloseClientConnections()
		web.Close()
		if c.machines != nil {
			if err := c.machines.Close(); err != nil {
				c.t.Error(err)
			}
		}
		for _, call := range c.server.Violations() {
			c.t.Errorf("%s %s violates Google's document: %v", call.Method, call.Path, call.Violations)
		}
	})
	c.t.Cleanup(func() { // runs first, while the machines are still up
		if c.t.Failed() && c.machines != nil {
			c.logDiagnostics()
		}
	})
	c.endpoint = web.URL
	return web.URL
}

// logDiagnostics logs diagnostics from the machines after a failure.
func (c *cloud) logDiagnostics() {
	const ask = `sudo journalctl --no-pager --lines=60 --unit=holdfast-agent --unit=holdfast-engine; ls -l /dev/disk/by-id; lsblk -f; findmnt -t ext4,xfs`
	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.t.Context()), time.Minute)
	defer cancel()
	for name := range c.zones {
		i, err := c.instances.Get(ctx, &computepb.GetInstanceRequest{Project: c.project, Zone: c.zones[name], Instance: c.name + "-" + name})
		if err != nil || i.GetStatus() != "RUNNING" {
			c.t.Logf("---- %s: %s %v", name, i.GetStatus(), err)
			continue
		}
		shell := c.shell(i)
		out, err := shell.Run(ctx, ask)
		shell.Drop()
		c.t.Logf("---- %s: %v\n%s", name, err, out)
		serial, err := c.instances.GetSerialPortOutput(ctx, &computepb.GetSerialPortOutputInstanceRequest{Project: c.project, Zone: c.zones[name], Instance: i.GetName()})
		c.t.Logf("---- %s, console: %v\n%s", name, err, terraform.Tail(serial.GetContents(), 20))
	}
}

// configure sets a variable of the example. value is in tfvars syntax, but plain strings are quoted automatically.
func (c *cloud) configure(name, value string) {
	c.t.Helper()
	if !strings.ContainsAny(value[:1], `[{"`) && value != "true" && value != "false" {
		value = strconv.Quote(value)
	}
	c.tf.File(c.t, name+".auto.tfvars", name+" = "+value+"\n")
}

// plan returns the output of terraform plan, which must find changes.
func (c *cloud) plan() string {
	c.t.Helper()
	return planned.Expand(c.tf.Must(c.t, 2, "plan", "-detailed-exitcode", "-input=false"))
}

// done waits for an operation.
func (c *cloud) done(op *compute.Operation, err error) {
	c.t.Helper()
	if err := finished(c.t.Context(), op, err); err != nil {
		c.t.Fatal(err)
	}
}

// finished waits for an operation, unless starting it failed with err.
func finished(ctx context.Context, op *compute.Operation, err error) error {
	// Operation.Wait polls too slowly for an emulator.
	for backoff := (gax.Backoff{Initial: 50 * time.Millisecond, Max: 5 * time.Second}); err == nil && !op.Done(); {
		if err = gax.Sleep(ctx, backoff.Pause()); err == nil {
			err = op.Poll(ctx)
		}
	}
	if err == nil && op.Proto().GetError() != nil {
		err = fmt.Errorf("%v", op.Proto().GetError())
	}
	return err
}

func (c *cloud) instance(node string) *computepb.Instance {
	c.t.Helper()
	i, err := c.instances.Get(c.t.Context(), &computepb.GetInstanceRequest{Project: c.project, Zone: c.zones[node], Instance: c.name + "-" + node})
	if err != nil {
		c.t.Fatal(err)
	}
	return i
}

// ids returns the IDs of the data and side disks by name. No change to a machine may alter them.
func (c *cloud) ids() map[string]uint64 {
	c.t.Helper()
	all := map[string]uint64{}
	for it := c.disks.AggregatedList(c.t.Context(), &computepb.AggregatedListDisksRequest{Project: c.project, Filter: new("labels.holdfast-name=" + c.name)}); ; {
		pair, err := it.Next()
		if errors.Is(err, iterator.Done) {
			return all
		}
		if err != nil {
			c.t.Fatal(err)
		}
		for _, d := range pair.Value.GetDisks() {
			if d.GetLabels()["holdfast-disk"] != "boot" {
				all[d.GetName()] = d.GetId()
			}
		}
	}
}

// left returns the names of the cluster's remaining resources.
func (c *cloud) left() []string {
	c.t.Helper()
	var all []string
	for name := range c.ids() {
		all = append(all, "disk "+name)
	}
	for it := c.instances.AggregatedList(c.t.Context(), &computepb.AggregatedListInstancesRequest{Project: c.project, Filter: new("labels.holdfast-name=" + c.name)}); ; {
		pair, err := it.Next()
		if errors.Is(err, iterator.Done) {
			break
		}
		if err != nil {
			c.t.Fatal(err)
		}
		for _, i := range pair.Value.GetInstances() {
			all = append(all, "instance "+i.GetName())
		}
	}
	for it := c.firewalls.List(c.t.Context(), &computepb.ListFirewallsRequest{Project: c.project}); ; {
		f, err := it.Next()
		if errors.Is(err, iterator.Done) {
			break
		}
		if err != nil {
			c.t.Fatal(err)
		}
		if strings.HasPrefix(f.GetName(), "holdfast-"+c.name+"-") {
			all = append(all, "firewall rule "+f.GetName())
		}
	}
	for _, a := range c.reserved() {
		if strings.HasPrefix(a.GetName(), "holdfast-"+c.name+"-") {
			all = append(all, "address "+a.GetName())
		}
	}
	return all
}

// reserved returns the project's reserved addresses.
func (c *cloud) reserved() (all []*computepb.Address) {
	c.t.Helper()
	for it := c.addresses.AggregatedList(c.t.Context(), &computepb.AggregatedListAddressesRequest{Project: c.project}); ; {
		pair, err := it.Next()
		if errors.Is(err, iterator.Done) {
			return all
		}
		if err != nil {
			c.t.Fatal(err)
		}
		all = append(all, pair.Value.GetAddresses()...)
	}
}
