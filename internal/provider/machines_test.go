// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"archive/zip"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-testing/helper/resource"
	"github.com/hashicorp/terraform-plugin-testing/knownvalue"
	"github.com/hashicorp/terraform-plugin-testing/plancheck"
	"github.com/hashicorp/terraform-plugin-testing/statecheck"
	"github.com/hashicorp/terraform-plugin-testing/terraform"
	"github.com/hashicorp/terraform-plugin-testing/tfjsonpath"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost/sshdtest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/provider"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

const pinned = "SHA256:47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU"

// overSSH returns the configuration of a cluster on three machines, with the extra attributes in body.
func overSSH(body string) string {
	return fmt.Sprintf(`
resource "holdfast_cluster" "c" {
  name = "acc"
  ssh  = { user = "ops" }
  nodes = {
    a = { address = "10.0.0.1", host_keys = [%q] }
    b = { address = "b.example.com", cluster_address = "10.0.0.2", port = 2222, stores = [{ match = { serial = "S2" } }] }
    c = { address = "10.0.0.3" }
  }
  stores              = [{ disk = { size_gb = 10, match = { serial = "S1" } } }]
  deletion_protection = false
  %s
}
`, pinned, body)
}

func newMachines(t *testing.T) *farm {
	t.Helper()
	needAcceptance(t)
	return newFarm(t)
}

// TestAccMachines creates a cluster on machines, uses it through its location, changes the mutable attributes, and
// imports it.
func TestAccMachines(t *testing.T) {
	t.Parallel()
	f := newMachines(t)
	const where = "ssh:a=ops@10.0.0.1#" + pinned + ",b=ops@b.example.com:2222/10.0.0.2,c=ops@10.0.0.3"
	const uses = `
resource "holdfast_kv" "k" {
  location   = holdfast_cluster.c.location
  cluster_id = holdfast_cluster.c.id
  key        = "k"
  value      = "v"
}
data "holdfast_cluster_status" "s" {
  location   = holdfast_cluster.c.location
  cluster_id = holdfast_cluster.c.id
}
data "holdfast_stores" "s" {
  location   = holdfast_cluster.c.location
  cluster_id = holdfast_cluster.c.id
}
output "leader" { value = data.holdfast_cluster_status.s.leader }
`
	moved := strings.Replace(where, "10.0.0.3", "c.example.com/10.0.0.3", 1)
	changed := strings.Replace(overSSH(`tls = { hosts = ["kv.example.com"], certificate_rotation = "2", ca_rotation = "2026" }
  side_disk = { size_gb = 30 }`), `address = "10.0.0.3"`, `address = "c.example.com", cluster_address = "10.0.0.3"`, 1)
	s1 := `stores = [{ match = { serial = "S1" } }]`
	own := strings.NewReplacer(`host_keys = [`, s1+`, host_keys = [`, `cluster_address = "10.0.0.3"`, `cluster_address = "10.0.0.3", `+s1,
		`size_gb = 10, match = { serial = "S1" }`, `size_gb = 10`).Replace(changed)
	resource.Test(t, resource.TestCase{
		ProtoV6ProviderFactories: f.providers(),
		Steps: []resource.TestStep{{
			Config: overSSH("") + uses,
			ConfigStateChecks: []statecheck.StateCheck{
				statecheck.ExpectKnownValue(address, tfjsonpath.New("location"), knownvalue.StringExact(where)),
				statecheck.ExpectKnownValue(address, tfjsonpath.New("endpoints").AtMapKey("b"), knownvalue.StringExact("https://10.0.0.2:8501")),
				statecheck.ExpectKnownValue("data.holdfast_stores.s", tfjsonpath.New("stores").AtSliceIndex(1).AtMapKey("node"), knownvalue.StringExact("b")),
				statecheck.ExpectKnownOutputValue("leader", knownvalue.StringExact("a")),
				statecheck.ExpectKnownValue("data.holdfast_cluster_status.s", tfjsonpath.New("nodes").AtMapKey("c").AtMapKey("certificate_expires"), knownvalue.StringExact("2030-01-02T03:04:05Z")),
			},
			ConfigPlanChecks: resource.ConfigPlanChecks{PostApplyPostRefresh: []plancheck.PlanCheck{plancheck.ExpectEmptyPlan()}},
			Check: func(*terraform.State) error {
				f.with("b", func(m *machine) {
					if s := m.spec; s.BindAddress != "10.0.0.2" || s.Ports.HTTPS != 8501 || s.TLS == nil || s.Stores[0].Disk.Match.Serial != "S2" || s.SideDisk.Disk.MinSizeBytes != 25<<30 {
						t.Errorf("the spec of b: %+v", s)
					}
					if !m.pki.CAKey || m.pki.Certificate == nil {
						t.Errorf("the certificates of b: %+v", m.pki)
					}
				})
				f.with("a", func(m *machine) {
					if s := m.spec; s.Stores[0].Disk.Match.Serial != "S1" {
						t.Errorf("the disk of a: %+v", s.Stores[0].Disk)
					}
				})
				return nil
			},
		}, {
			// Minimum disk sizes and certificates change in place. So does an SSH address that leads to the same
			// machine.
			Config:           changed + uses,
			ConfigPlanChecks: before(plancheck.ExpectResourceAction(address, plancheck.ResourceActionUpdate)),
			ConfigStateChecks: []statecheck.StateCheck{
				statecheck.ExpectKnownValue(address, tfjsonpath.New("location"), knownvalue.StringExact(moved)),
				statecheck.ExpectKnownValue("holdfast_kv.k", tfjsonpath.New("location"), knownvalue.StringExact(moved)),
			},
			Check: func(*terraform.State) error {
				for _, name := range f.names() {
					f.with(name, func(m *machine) {
						if len(m.pki.CAs) != 1 || m.pki.CAs[0].Fingerprint != "ca2" || m.pki.Certificate.Issuer != "ca2" || m.pki.Rotation != "2" {
							t.Errorf("the certificates of %s: %+v", name, m.pki)
						}
						if m.spec.SideDisk.Disk.MinSizeBytes != 30<<30 || m.spec.TLS.Hosts[0] != "kv.example.com" {
							t.Errorf("the spec of %s: %+v", name, m.spec)
						}
					})
				}
				return nil
			},
		}, {
			// Moving the disk match from the cluster to each node changes nothing on the machines.
			Config:           own + uses,
			ConfigPlanChecks: before(plancheck.ExpectResourceAction(address, plancheck.ResourceActionUpdate)),
		}, {
			ResourceName:            address,
			ImportState:             true,
			ImportStateId:           moved,
			ImportStateVerify:       true,
			ImportStateVerifyIgnore: append(keyCounts("a", "b", "c"), "planned_operations", "deletion_protection"),
		}, {
			Config: strings.Replace(own, "deletion_protection = false", "", 1) + uses,
		}, {
			ResourceName:    address,
			ImportState:     true,
			ImportStateKind: resource.ImportBlockWithID, // fails unless the plan is empty
			ImportStateId:   moved,
		}, {
			ResourceName:  address,
			ImportState:   true,
			ImportStateId: "ssh:a=10.0.0.1",
			ExpectError:   errorPattern(`it specifies no user: write`),
		}, {
			Config:      strings.NewReplacer(`cluster_address = "10.0.0.3"`, `cluster_address = "10.0.0.4"`, `cluster_address = "10.0.0.2"`, `cluster_address = "10.0.0.5"`).Replace(own),
			ExpectError: errorPattern("Several servers would move in one apply", "b, c get new addresses"),
		}, {
			Config: strings.Replace(own, `size_gb = 30 }`, `size_gb = 30 }
  ports = { https = 9501 }`, 1),
			ExpectError: errorPattern(`ports.https: "8501" → "9501"`),
		}, {
			Config: `
resource "holdfast_cluster" "c" {
  name  = "acc"
  local = { directory = "/srv/orders" }
  nodes = { a = {}, b = {}, c = {} }
}
`,
			ExpectError: errorPattern(`local.directory: "" → "/srv/orders"`),
		}, {
			Config: own + uses,
		}},
	})
}

// TestAccDrifted checks that an agent's pending operations appear in the plan and that an apply performs them. It also
// covers a node that does not respond and a reinstalled machine.
func TestAccDrifted(t *testing.T) {
	variation(t)
	t.Parallel()
	f := newMachines(t)
	grow := agentapi.Operation{Part: agentapi.PartDisks, Field: "stores.0", Text: "grow the ext4 of /dev/nvme1n1 from 10G to 12G"}
	var anew *machine
	unit := agentapi.Operation{Part: agentapi.PartServices, Text: "write holdfast-engine.service"}
	resource.Test(t, resource.TestCase{
		ProtoV6ProviderFactories: f.providers(),
		Steps: []resource.TestStep{{
			Config: overSSH(""),
		}, {
			PreConfig: func() {
				f.with("b", func(m *machine) { m.pending = []agentapi.Operation{grow} })
				f.with("c", func(m *machine) { m.pending = []agentapi.Operation{unit} })
			},
			Config: overSSH(""),
			ConfigPlanChecks: before(
				expectEffectiveChange("b", "pending", []any{grow.String()}, []any{}),
				expectEffectiveChange("c", "pending", []any{unit.String()}, []any{}),
			),
			Check: func(*terraform.State) (err error) {
				f.with("b", func(m *machine) {
					if m.size != 12<<30 {
						err = fmt.Errorf("the file system has %d bytes", m.size)
					}
				})
				return err
			},
		}, {
			// An unresponsive node keeps its last observed values, and the plan expects it to respond again.
			PreConfig:          func() { f.with("b", func(m *machine) { m.silent = true }) },
			Config:             overSSH(""),
			PlanOnly:           true,
			ConfigPlanChecks:   resource.ConfigPlanChecks{},
			ExpectNonEmptyPlan: true,
		}, {
			PreConfig: func() { f.with("b", func(m *machine) { m.silent = false }) },
			Config:    overSSH(""),
			PlanOnly:  true,
		}, {
			// A reinstalled machine never takes the place of a node that held data.
			PreConfig: func() {
				f.mu.Lock()
				defer f.mu.Unlock()
				anew = f.machines["c"]
				delete(f.machines, "c")
			},
			Config:      overSSH(""),
			ExpectError: errorPattern(`A machine is not the expected node`, `node c: nothing at 10.0.0.3 belongs to this cluster`),
		}, {
			PreConfig: func() {
				f.mu.Lock()
				defer f.mu.Unlock()
				f.machines["c"] = anew
			},
			Config:   overSSH(""),
			PlanOnly: true,
		}},
	})
}

// TestAccMachinesFail checks that a failed apply records the actual state, so that the next plan shows the remaining
// work.
func TestAccMachinesFail(t *testing.T) {
	variation(t)
	t.Parallel()
	f := newMachines(t)
	fail := func(err error) func() {
		return func() {
			f.mu.Lock()
			defer f.mu.Unlock()
			f.ensures = err
		}
	}
	larger := `side_disk = { size_gb = 40 }`
	of := func(attribute string) tfjsonpath.Path {
		return tfjsonpath.New("effective").AtMapKey("c").AtMapKey(attribute)
	}
	resource.Test(t, resource.TestCase{
		ProtoV6ProviderFactories: f.providers(),
		Steps: []resource.TestStep{{
			Config: overSSH(""),
		}, {
			PreConfig: func() {
				fail(errors.New("the connection broke"))()
				f.with("c", func(m *machine) { m.silent = true })
			},
			Config:      overSSH(larger),
			ExpectError: errorPattern(`The plan could not be applied to the cluster`, `the connection broke`),
		}, {
			// Planned values are not recorded as observations of a node that has been unreachable since the plan.
			Config:      overSSH(larger),
			ExpectError: errorPattern(`The plan could not be applied to the cluster`, `the connection broke`),
			ConfigPlanChecks: resource.ConfigPlanChecks{PreApply: []plancheck.PlanCheck{
				expectPriorValue{of("agent_version"), "test"}, expectPriorValue{of("agent"), "unreachable"},
				expectChange{tfjsonpath.New("side_disk").AtMapKey("size_gb"), 25, 40},
			}},
		}, {
			PreConfig: func() {
				fail(nil)()
				f.with("c", func(m *machine) { m.silent = false })
			},
			Config:           overSSH(larger),
			ConfigPlanChecks: before(expectChange{tfjsonpath.New("side_disk").AtMapKey("size_gb"), 25, 40}),
			Check: func(*terraform.State) (err error) {
				f.with("c", func(m *machine) {
					if got := m.spec.SideDisk.Disk.MinSizeBytes; got != 40<<30 {
						err = fmt.Errorf("the side disk's minimum size is %d, want 40 GiB", got)
					}
				})
				return err
			},
		}, {
			// A booting machine does not respond during the plan, so the apply checks its identity.
			PreConfig:   func() { f.with("c", func(m *machine) { m.blank, m.silent = true, true }) },
			Config:      overSSH(""),
			ExpectError: errorPattern(`node c: nothing there belongs to this cluster`),
		}, {
			PreConfig: func() { f.with("c", func(m *machine) { m.blank, m.silent = false, false }) },
			Config:    overSSH(larger),
		}, {
			// The plan refuses a machine of another cluster.
			Config:      strings.Replace(overSSH(larger), `address = "10.0.0.3"`, `address = "elsewhere", cluster_address = "10.0.0.3"`, 1),
			PlanOnly:    true,
			ExpectError: errorPattern(`The machines cannot be used for the cluster`, `the machines belong to different clusters`),
		}, {
			// A partly destroyed cluster is planned as a replacement. The plan must succeed, because Terraform plans
			// before it destroys.
			PreConfig: func() {
				f.mu.Lock()
				defer f.mu.Unlock()
				f.dying = true
			},
			Config:   overSSH(larger),
			PlanOnly: true, ExpectNonEmptyPlan: true,
		}},
	})
}

// TestAccCreateFailsOnceOpen uses agents that cannot keep a cluster closed, so clients may have written before the creation
// failed. The cluster is not tainted, and the next apply adopts it.
func TestAccCreateFailsOnceOpen(t *testing.T) {
	variation(t)
	t.Parallel()
	f := newMachines(t)
	var id string
	take := func(no bool) func() {
		return func() {
			f.mu.Lock()
			defer f.mu.Unlock()
			f.unset, id = no, f.cluster.ID
		}
	}
	set := `settings = { "storage.max_sync_duration" = "30s" }`
	resource.Test(t, resource.TestCase{
		ProtoV6ProviderFactories: f.providers(),
		Steps: []resource.TestStep{{
			PreConfig:   take(true),
			Config:      overSSH(set),
			ExpectError: errorPattern(`The cluster could not be created`, `left out of the state`),
		}, {
			PreConfig:        take(false),
			Config:           overSSH(set),
			ConfigPlanChecks: before(plancheck.ExpectResourceAction("holdfast_cluster.c", plancheck.ResourceActionCreate)),
			Check:            resource.TestCheckResourceAttrPtr("holdfast_cluster.c", "id", &id),
		}},
	})
}

// TestAccCreateFailsOnMachines: a creation that fails before any agent responds is an error, and the next apply replaces it.
func TestAccCreateFailsOnMachines(t *testing.T) {
	variation(t)
	t.Parallel()
	f := newMachines(t)
	ends := func(err error) func() {
		return func() {
			f.mu.Lock()
			defer f.mu.Unlock()
			f.ensures = err
		}
	}
	resource.Test(t, resource.TestCase{
		ProtoV6ProviderFactories: f.providers(),
		Steps: []resource.TestStep{{
			PreConfig:   ends(errors.New("the disk of c is not blank")),
			Config:      overSSH(""),
			ExpectError: errorPattern(`The cluster could not be created`, `the disk of c is not blank`),
		}, {
			PreConfig:         ends(nil),
			Config:            overSSH(""),
			ConfigPlanChecks:  before(plancheck.ExpectResourceAction("holdfast_cluster.c", plancheck.ResourceActionDestroyBeforeCreate)),
			ConfigStateChecks: []statecheck.StateCheck{statecheck.ExpectKnownValue("holdfast_cluster.c", tfjsonpath.New("ready_nodes"), knownvalue.ListSizeExact(3))},
		}},
	})
}

// TestAccAdopt checks that a cluster whose state was lost is adopted only by a matching configuration, even if its
// agents must be started before they can report their specs.
func TestAccAdopt(t *testing.T) {
	t.Parallel()
	f := newMachines(t)
	of := agentapi.Cluster{Name: "acc", ID: "11111111-2222-4333-8444-555555555555"}
	p := &farmPlatform{farm: f, machines: map[string]spec.Machine{"a": {Address: "10.0.0.1"}, "b": {Address: "10.0.0.2"}, "c": {Address: "10.0.0.3"}}}
	disk := platform.Disk{SizeBytes: 10 << 30, FileSystem: "ext4"}
	asked := platform.Cluster{Name: of.Name, ID: of.ID, Ownership: &platform.Ownership{OwnerID: "lost"}, Stores: []platform.Disk{disk}, SideDisk: platform.Disk{SizeBytes: 25 << 30, FileSystem: "ext4"}}
	var servers []agentapi.Server
	for _, name := range []string{"a", "b", "c"} {
		asked.Nodes = append(asked.Nodes, platform.Node{Name: name, Stores: make([]platform.Device, 1)})
		servers = append(servers, agentapi.Server{Name: name, Address: p.machines[name].Address + ":8300", Voter: name != "c"})
	}
	there, err := p.Ensure(t.Context(), asked, func(string) {})
	if err != nil {
		t.Fatal(err)
	}
	for name, m := range there {
		f.machines[name].spec = (&agentapi.Spec{Cluster: of, Node: name, BindAddress: m.Address, Servers: servers, TLS: &agentapi.TLS{},
			Stores:   []agentapi.StoreSpec{{Path: m.Stores[0].Path, Disk: m.Stores[0].Disk}},
			SideDisk: &agentapi.SideDisk{Path: m.SideDisk.Path, Disk: m.SideDisk.Disk}}).WithDefaults()
		f.machines[name].spec.WALFailover.Mode = "side-disk"
		f.machines[name].silent = true
	}
	refused := errorPattern(`The existing cluster does not match the configuration`, `node c: voter is false, not true`)
	resource.Test(t, resource.TestCase{
		ProtoV6ProviderFactories: f.providers(),
		Steps: []resource.TestStep{{
			Config:      overSSH(""),
			ExpectError: refused,
		}, {
			Config:      overSSH(""),
			PlanOnly:    true,
			ExpectError: refused,
		}, {
			Config: strings.Replace(overSSH(""), `address = "10.0.0.3"`, `address = "10.0.0.3", voter = false`, 1),
			ConfigPlanChecks: resource.ConfigPlanChecks{
				PreApply:             []plancheck.PlanCheck{plancheck.ExpectResourceAction(address, plancheck.ResourceActionCreate)},
				PostApplyPostRefresh: []plancheck.PlanCheck{plancheck.ExpectEmptyPlan()},
			},
			ConfigStateChecks: []statecheck.StateCheck{statecheck.ExpectKnownValue(address, tfjsonpath.New("id"), knownvalue.StringExact(of.ID))},
		}},
	})
}

// TestAccSecrets checks that provisioning secrets and the provider's keys reach the agents and the platform, and appear
// in no plan or state, including the saved files.
func TestAccSecrets(t *testing.T) {
	f := newMachines(t)
	const token, pem = "t0ken-of-nobody", "-----BEGIN KEY----- nobody -----END KEY-----"
	files := t.TempDir()
	t.Setenv("TF_ACC_TEMP_DIR", files)
	t.Setenv("TF_VAR_token", token)
	t.Setenv("TF_VAR_pem", pem)
	config := func(more string) string {
		return `
variable "token" {
  type      = string
  ephemeral = true
}
variable "pem" {
  type      = string
  ephemeral = true
}
provider "holdfast" {
  ssh = { private_key = var.pem, boot_timeout = "5m", jump = [{ user = "jump", address = "10.9.9.9", host_keys = ["` + pinned + `"] }] }
}
` + overSSH(`provision = [{ name = "enrol", shell = { inline = ["enrol"], secret_env = { TOKEN = "token" } } }]
  provision_secrets = { token = var.token }
  `+more)
	}
	hidden := func(secret string) error {
		if seenIn(files, "enrol") == nil {
			return errors.New("no state or plan contains the step: the test searches the wrong files")
		}
		return seenIn(files, secret)
	}
	told := func(puts int) resource.TestCheckFunc {
		return func(*terraform.State) error {
			for _, name := range f.names() {
				f.with(name, func(m *machine) {
					if m.secrets["token"] != token || m.puts != puts {
						t.Errorf("node %s received %v in %d specs", name, m.secrets, m.puts)
					}
				})
			}
			if f.access.BootTimeout.Minutes() != 5 || string(f.access.Key.PEM) != pem || len(f.access.Jump) != 1 || string(f.access.Jump[0].Key.PEM) != pem {
				t.Errorf("the platform was given %+v", f.access)
			}
			return errors.Join(hidden(token), hidden("-----BEGIN KEY-----"))
		}
	}
	resource.Test(t, resource.TestCase{
		ProtoV6ProviderFactories: f.providers(),
		Steps: []resource.TestStep{{
			Config:           config(""),
			ConfigPlanChecks: before(notInPlan{token}, notInPlan{pem}),
			Check:            told(1),
		}, {
			Config:           config(`provision_secrets_version = 2`),
			ConfigPlanChecks: before(plancheck.ExpectResourceAction(address, plancheck.ResourceActionUpdate), notInPlan{token}),
			Check: resource.ComposeAggregateTestCheckFunc(told(2), func(*terraform.State) error {
				f.with("b", func(m *machine) {
					if m.dry == 0 {
						t.Error("the plan sent b no dry run for the new secrets")
					}
				})
				return nil
			}),
		}, {
			// A failed apply is resumed, although no observation shows that work remains.
			PreConfig: func() {
				f.with("c", func(m *machine) { m.refuses = &problem.Cause{What: "not today"} })
			},
			Config:      strings.Replace(config(`provision_secrets_version = 3`), `address = "10.0.0.3"`, `address = "c.example.com", cluster_address = "10.0.0.3"`, 1),
			ExpectError: errorPattern(`node c: not today`),
		}, {
			// The failed apply does not record the machine's new address.
			RefreshState:       true,
			ExpectNonEmptyPlan: true,
			Check: func(s *terraform.State) error {
				if l := s.RootModule().Resources[address].Primary.Attributes["location"]; strings.Contains(l, "c.example.com") {
					return fmt.Errorf("the location is %s", l)
				}
				return nil
			},
		}, {
			PreConfig: func() {
				f.with("c", func(m *machine) { m.refuses = nil })
			},
			Config:           config(`provision_secrets_version = 3`),
			ConfigPlanChecks: before(plancheck.ExpectResourceAction(address, plancheck.ResourceActionUpdate)),
			Check:            told(3), // the refusal came in the dry run, before any node got its spec
		}, {
			Config:      config(`tls = { ca_certificates = "the CA" }`),
			ExpectError: errorPattern(`tls_certificates has no entry for a, b, c`),
		}, {
			Config: config(`tls = { ca_certificates = "the CA" }
  tls_certificates = { for n in ["a", "b", "c"] : n => { certificate = "for ${n}", private_key = "${var.token} ${n}" } }`),
			ConfigPlanChecks: before(plancheck.ExpectResourceAction(address, plancheck.ResourceActionUpdate), notInPlan{token}),
			Check: resource.ComposeAggregateTestCheckFunc(told(4), func(*terraform.State) error {
				for _, name := range f.names() {
					f.with(name, func(m *machine) {
						want := agentapi.KeyPair{Certificate: "for " + name, PrivateKey: token + " " + name}
						if e := m.external; e.Stage != agentapi.ExternalComplete || e.CAs != "the CA" || e.KeyPair != want {
							t.Errorf("node %s received %+v", name, e)
						}
					})
				}
				return nil
			}),
		}},
	})
}

// notInPlan checks that the output of `terraform show -json` for a saved plan does not contain a secret.
type notInPlan struct{ secret string }

func (n notInPlan) CheckPlan(_ context.Context, req plancheck.CheckPlanRequest, resp *plancheck.CheckPlanResponse) {
	b, err := json.Marshal(req.Plan)
	if err == nil && bytes.Contains(b, []byte(n.secret)) {
		err = errors.New("the plan has a secret")
	}
	resp.Error = err
}

// seenIn returns an error if text occurs in a state or saved plan below dir.
func seenIn(dir, text string) error {
	look := func(name string, b []byte) error {
		if bytes.Contains(b, []byte(text)) {
			return fmt.Errorf("%s has %q", name, text)
		}
		return nil
	}
	return filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() || !strings.Contains(d.Name(), "tfstate") && !strings.Contains(d.Name(), "tfplan") {
			return err
		}
		b, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		packed, err := zip.NewReader(bytes.NewReader(b), int64(len(b)))
		if err != nil {
			return look(path, b)
		}
		for _, file := range packed.File {
			r, err := file.Open()
			if err != nil {
				return err
			}
			b, err := io.ReadAll(r)
			if err = errors.Join(err, r.Close()); err != nil {
				return err
			}
			if err := look(path+"/"+file.Name, b); err != nil {
				return err
			}
		}
		return nil
	})
}

// TestAccMachinesInTheWay checks that the plan of a new cluster reports definite problems as errors and inconclusive
// checks as warnings.
func TestAccMachinesInTheWay(t *testing.T) {
	variation(t)
	t.Parallel()
	f := newMachines(t)
	node := func(name string, err error) error { return fmt.Errorf("node %s: %w", name, err) }
	fail := func(errs ...error) func() {
		return func() {
			f.preflight = &problem.Cause{What: "machines have problems", Err: errors.Join(errs...), Next: "Fix each of them and try again."}
		}
	}
	unreachable := &problem.Cause{What: "10.0.0.3 is not reached", Err: sshhost.ErrUnreachable, Next: "Start it."}
	wrongKey := &problem.Cause{What: "10.0.0.1 is not trusted", Err: &sshhost.HostKeyError{Address: "10.0.0.1:22", Got: "ssh-ed25519 SHA256:other", Want: []string{pinned}, Source: "the configuration"}, Next: "Compare them."}
	resource.Test(t, resource.TestCase{
		ProtoV6ProviderFactories: f.providers(),
		Steps: []resource.TestStep{{
			PreConfig:   fail(node("a", wrongKey), node("c", unreachable)),
			Config:      overSSH(""),
			PlanOnly:    true,
			ExpectError: errorPattern(`The cluster cannot be created here`, `node a:`, `the host key is not the expected one`),
		}, {
			PreConfig:          fail(node("c", unreachable)),
			Config:             overSSH(""),
			PlanOnly:           true,
			ExpectNonEmptyPlan: true,
		}, {
			Config:      overSSH(""),
			ExpectError: errorPattern(`The cluster cannot be created here`, `node c:`, `no SSH server responds`),
		}, {
			PreConfig:   func() { f.preflight = nil },
			Config:      overSSH(`binary = "/nowhere/holdfast"`),
			PlanOnly:    true,
			ExpectError: errorPattern(`The holdfast binary is not usable`),
		}, {
			PreConfig:   func() { f.cluster = agentapi.Cluster{Name: "carts", ID: "11111111-2222-4333-8444-555555555555"} },
			Config:      overSSH(""),
			PlanOnly:    true,
			ExpectError: errorPattern(`The location belongs to another cluster`, `holds the cluster "carts"`),
		}},
	})
}

// TestAccExampleSSH applies examples/ssh.
func TestAccExampleSSH(t *testing.T) {
	f := newMachines(t)
	b, err := os.ReadFile("../../examples/ssh/main.tf")
	if err != nil {
		t.Fatal(err)
	}
	_, example, ok := strings.Cut(string(b), "\n}\n") // skip the terraform block, which names a registry
	if !ok {
		t.Fatal("the example does not start with a terraform block")
	}
	t.Setenv("TF_VAR_nodes", `{ a = { address = "10.0.0.1", data_serial = "S1", side_serial = "S2" }, b = { address = "b.example.com", cluster_address = "10.0.0.2" }, c = { address = "10.0.0.3" } }`)
	t.Setenv("TF_VAR_deletion_protection", "false")
	resource.Test(t, resource.TestCase{
		ProtoV6ProviderFactories: f.providers(),
		Steps: []resource.TestStep{{
			Config:           example,
			ConfigPlanChecks: before(),
			ConfigStateChecks: []statecheck.StateCheck{
				statecheck.ExpectKnownOutputValue("location", knownvalue.StringExact("ssh:a=root@10.0.0.1,b=root@b.example.com/10.0.0.2,c=root@10.0.0.3")),
				statecheck.ExpectKnownOutputValue("endpoints", knownvalue.MapExact(map[string]knownvalue.Check{
					"a": knownvalue.StringExact("https://10.0.0.1:8501"), "b": knownvalue.StringExact("https://10.0.0.2:8501"), "c": knownvalue.StringExact("https://10.0.0.3:8501")})),
			},
			Check: func(*terraform.State) error {
				f.with("a", func(m *machine) {
					if m.spec.Stores[0].Disk.Match.Serial != "S1" || m.spec.SideDisk.Disk.Match.Serial != "S2" || m.spec.WALFailover.Mode != options.SideDisk {
						t.Errorf("the spec of a: %+v", m.spec)
					}
				})
				return nil
			},
		}},
	})
}

// TestAccKeyOfTheSameApply creates the SSH key in the same apply as the cluster, so the plan cannot reach any machine.
// The first plan reports nothing about the machines, and later plans keep the prior state.
func TestAccKeyOfTheSameApply(t *testing.T) {
	variation(t)
	t.Parallel()
	f := newMachines(t)
	config := func(key string) string {
		return fmt.Sprintf(`
resource "terraform_data" "key" { input = %q }
provider "holdfast" {
  ssh = { private_key = terraform_data.key.output }
}
`, key) + overSSH("")
	}
	resource.Test(t, resource.TestCase{
		ProtoV6ProviderFactories: f.providers(),
		Steps: []resource.TestStep{{
			Config: config("one"),
			Check: func(*terraform.State) error {
				if key := string(f.access.Key.PEM); key != "one" {
					return fmt.Errorf("the key is %q", key)
				}
				return nil
			},
		}, {
			PreConfig:        func() { f.preflight = errors.New("unexpected preflight for an existing cluster") },
			Config:           config("two"), // unknown in the plan: the state is kept
			ConfigPlanChecks: resource.ConfigPlanChecks{PreApply: []plancheck.PlanCheck{plancheck.ExpectResourceAction(address, plancheck.ResourceActionNoop)}},
		}},
	})
}

// TestAccPlanOverSSH plans a cluster against a real sshd on localhost. The plan distinguishes a wrong host key, an
// unsuitable machine and an unreachable one, and changes nothing.
func TestAccPlanOverSSH(t *testing.T) {
	newMachines(t)
	sshdtest.Setup()
	s := sshdtest.Start(t, sshdtest.Options{})
	key := s.Write(t, "key", string(s.Key.PEM))
	config := func(port int, pin string) string {
		return fmt.Sprintf(`
provider "holdfast" {
  ssh = { private_key_file = %q, boot_timeout = "1s" }
}
resource "holdfast_cluster" "c" {
  name = "acc"
  ssh  = { user = %q, port = %d }
  nodes = {
    a = { address = "127.0.0.1", cluster_address = "192.0.2.1", host_keys = [%q] } # no machine has that address
  }
}
`, key, s.User, port, pin)
	}
	nobody, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	silent := nobody.Addr().(*net.TCPAddr).Port
	if err := nobody.Close(); err != nil {
		t.Fatal(err)
	}
	resource.Test(t, resource.TestCase{
		ProtoV6ProviderFactories: map[string]func() (tfprotov6.ProviderServer, error){"holdfast": served(provider.New("test")())},
		Steps: []resource.TestStep{{
			Config:      config(s.Port, pinned),
			PlanOnly:    true,
			ExpectError: errorPattern(`The cluster cannot be created here`, s.HostKeys[0].Fingerprint(), pinned),
		}, {
			Config:      config(s.Port, s.HostKeys[0].Fingerprint()),
			PlanOnly:    true,
			ExpectError: errorPattern(`The cluster cannot be created here`, `node a:`),
		}, {
			Config:             config(silent, pinned),
			PlanOnly:           true,
			ExpectNonEmptyPlan: true, // and a warning
		}},
	})
}
