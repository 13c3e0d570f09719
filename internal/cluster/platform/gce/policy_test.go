// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model/modeltest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
)

const (
	readPolicies = "orgpolicy.policy.get"
	foreignKey   = "projects/acme-keys/locations/us/keyRings/r/cryptoKeys/k"
)

// violations are configurations that one policy forbids.
var violations = map[model.Constraint]struct {
	policy string
	change func(*model.Config)
}{
	model.RequireOSLogin: {emulator.RequireOSLogin, func(c *model.Config) { c.OSLogin = false }},
	model.ExternalAccess: {emulator.NoExternalIP, func(c *model.Config) { c.External = true }},
	model.RequireKeys:    {emulator.RequireKeys, func(c *model.Config) { c.KMSKey = "" }},
	model.KeyProjects:    {emulator.OwnKeys, func(c *model.Config) { c.KMSKey = foreignKey }},
	model.TrustedImages:  {emulator.TrustedImages, func(*model.Config) {}},
}

func (c *cloud) calls(method string) int {
	return c.Count(func(call emulator.Call) string { return call.Method })["compute."+method]
}

// The plan names a violated policy. If it may not read policies, the apply fails with the same advice, and does not
// mistake the violation for a stale fingerprint, which it would retry.
func TestPolicies(t *testing.T) {
	for constraint, tc := range violations {
		t.Run(tc.policy, func(t *testing.T) {
			c := newCloud(t, emulator.Config{Policies: []string{tc.policy}})
			p, cl := c.open(tc.change), modeltest.Cluster("a")
			if err := p.Preflight(t.Context(), cl); !errors.Is(err, constraint) || errors.Is(err, errOSLogin) {
				t.Errorf("the plan: %v", err)
			}
			c.Deny(modeltest.Project, readPolicies)
			if err := p.Preflight(t.Context(), cl); errors.Is(err, model.ErrPolicy) {
				t.Errorf("the plan without the permission: %v", err)
			}
			if _, err := p.Ensure(t.Context(), cl, nil); !errors.Is(err, model.ErrPolicy) || !strings.Contains(err.Error(), constraint.Advice()) {
				t.Errorf("the apply: %v", err)
			}
			if n := c.calls("instances.insert"); n > 1 {
				t.Errorf("it was tried %d times", n)
			}
		})
	}
}

// A policy that is newer than a machine does not affect it, but prevents its replacement. Without the check in
// checkFeasible, the machine is deleted and cannot be created again.
func TestPolicyAfterCreation(t *testing.T) {
	for constraint, tc := range violations {
		t.Run(tc.policy, func(t *testing.T) {
			d := deployIn(t, newLenientCloud, emulator.Config{Keys: []string{foreignKey}}, false, []string{"a"}, tc.change)
			d.Enforce(tc.policy)
			d.settled(d.platform(), d.cluster())
			p := d.platform(func(c *model.Config) { c.BootDisk = "pd-ssd" })
			d.refuses(func() error { _, err := p.Pending(t.Context(), d.cluster()); return err }, constraint)
			d.refuses(func() error { return p.Stop(t.Context(), d.cluster(), "a", nil) }, constraint)
			d.Deny(modeltest.Project, readPolicies)
			if n := p.Notices(t.Context(), d.cluster(), nil); len(n) != 1 {
				t.Errorf("warnings without the permission to read policies: %v", n)
			}
		})
	}
}

// A policy that forbids disabling OS Login is recognized even though that call has a fingerprint.
func TestDisablingOSLogin(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	c.ensure(c.open(), modeltest.Cluster("a"))
	p := c.open(func(c *model.Config) { c.OSLogin = false })
	if _, err := p.Pending(t.Context(), modeltest.Cluster("a")); !errors.Is(err, model.RequireOSLogin) {
		t.Errorf("the plan: %v", err)
	}
	if _, err := p.Ensure(t.Context(), modeltest.Cluster("a"), nil); !errors.Is(err, model.ErrPolicy) {
		t.Errorf("the apply: %v", err)
	}
}

func TestOSLoginWithoutRoot(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	_, err := c.openWith(&reached{failed: sshhost.ErrSudoRefused}).Ensure(t.Context(), modeltest.Cluster("a"), nil)
	if !errors.Is(err, sshhost.ErrSudoRefused) || !strings.Contains(problem.Of(err).Next, "roles/compute.osAdminLogin") {
		t.Error(err)
	}
}

func TestNoSourceOfHostKeys(t *testing.T) {
	c := newCloud(t, emulator.Config{Policies: []string{emulator.NoInstanceData}})
	if err := c.open().Preflight(t.Context(), modeltest.Cluster("a")); !errors.Is(err, model.NoInstanceData) {
		t.Errorf("without either source: %v", err)
	}
	c.Enforce(emulator.NoInstanceData)
	if err := c.open().Preflight(t.Context(), modeltest.Cluster("a")); err != nil {
		t.Errorf("with guest attributes: %v", err)
	}
}

func TestBakePolicies(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	machine := testBuildMachine
	machine.OSLogin, machine.KMSKey, machine.External = false, "", true
	err := c.builder(baked(nil)).Preflight(t.Context(), testImageSpec, machine, "")
	for _, want := range []error{model.RequireOSLogin, model.RequireKeys, model.ExternalAccess} {
		if !errors.Is(err, want) {
			t.Errorf("%v, want %v", err, want)
		}
	}
}

// A cluster that is older than the requirement of keys keeps its disks, and gets encrypted boot disks as its machines are
// replaced.
func TestKeyForExistingCluster(t *testing.T) {
	d := deployIn(t, newLenientCloud, emulator.Config{}, false, []string{"a"})
	d.Enforce(emulator.RequireKeys)
	d.changes = append(d.changes, func(c *model.Config) { c.KMSKey = "https://cloudkms.googleapis.com/v1/" + emulator.Key })
	d.settled(d.platform(), d.cluster())
	p := d.platform(func(c *model.Config) { c.BootDisk = "pd-ssd" })
	d.ensure(p, d.cluster())
	for _, disk := range d.project().Disks {
		if (disk.Key.ID == emulator.Key) != (disk.Role() == model.BootRole) {
			t.Errorf("disk %s has the key %q", disk.Name, disk.Key.ID)
		}
	}
	if n := p.Notices(t.Context(), d.cluster(), nil); !slices.ContainsFunc(n, func(n problem.Error) bool { return n.Field == "gce.kms_key" }) {
		t.Errorf("no warning of the unencrypted disks: %v", n)
	}
}

func TestUnusableKey(t *testing.T) {
	d := deploy(t, emulator.Config{}, false, []string{"a"})
	replaced := func(key string) error {
		return d.platform(func(c *model.Config) { c.BootDisk, c.KMSKey = "pd-ssd", key }).Stop(t.Context(), d.cluster(), "a", nil)
	}
	d.refuses(func() error { return replaced("projects/p/locations/us-west2/keyRings/r/cryptoKeys/k") }, model.ErrKeyRegion)
	// Only the attempt reveals a missing grant. Without WithBootKeysOf, the rollback fails too.
	before := d.machines()["a"]
	if err := replaced(foreignKey); !errors.Is(err, model.ErrKey) || d.machines()["a"] != before {
		t.Errorf("%v; the machine is %q, and was %q", err, d.machines()["a"], before)
	}
}

// A service account that the same apply created is awaited. Without awaitPropagation, each of these changes fails.
func TestLateServiceAccount(t *testing.T) {
	accounts := []string{"created@holdfast-test.iam.gserviceaccount.com", "changed@holdfast-test.iam.gserviceaccount.com", "replaced@holdfast-test.iam.gserviceaccount.com"}
	c, cl := newCloud(t, emulator.Config{NewServiceAccounts: accounts}), modeltest.Cluster("a")
	for n, account := range accounts {
		p := c.open(func(c *model.Config) {
			c.ServiceAccount, c.API.RetryFor = account, time.Minute
			if n == 2 {
				c.BootDisk = "pd-ssd"
			}
		})
		if notices := p.Notices(t.Context(), cl, nil); len(notices) > 0 {
			t.Errorf("%s: the plan warns: %v", account, notices)
		}
		c.ensure(p, cl)
		c.settled(p, cl)
	}
}

// No machine is stopped for an account that never appears.
func TestUnknownServiceAccount(t *testing.T) {
	d := deploy(t, emulator.Config{}, false, []string{"a"})
	p := d.platform(func(c *model.Config) { c.ServiceAccount = "mistyped@holdfast-test.iam.gserviceaccount.com" })
	d.refuses(func() error { _, err := ensureAll(t.Context(), p, d.cluster(), nil); return err }, model.ErrUnknownAccount)
}

// A cluster is created although the quota is used up again and again, and although an operation is too frequent.
func TestRateLimits(t *testing.T) {
	clock := &refillingClock{}
	c := newCloud(t, emulator.Config{RateLimit: 4, Clock: clock, OnCall: clock.refill})
	c.Inject(emulator.Fault{Method: "compute.instances.insert", Call: 1, Operation: emulator.OperationRateExceeded(modeltest.Debian)})
	p := c.open(func(c *model.Config) { c.API.RetryFor = time.Minute })
	c.ensure(p, modeltest.Cluster("a"))
	c.settled(p, modeltest.Cluster("a"))
	if clock.minutes.Load() == 0 {
		t.Error("no request was limited")
	}
}

// refillingClock stands still, except that it advances by a minute after each refused request.
type refillingClock struct{ minutes atomic.Int64 }

func (c *refillingClock) Now() time.Time { return time.Unix(1_800_000_000+60*c.minutes.Load(), 0) }

func (*refillingClock) AfterFunc(d time.Duration, f func()) { time.AfterFunc(d, f) }

func (c *refillingClock) refill(call emulator.Call) {
	if call.Status == http.StatusForbidden {
		c.minutes.Add(1)
	}
}
