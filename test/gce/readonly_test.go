// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs

package gce

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"cloud.google.com/go/compute/apiv1/computepb"
	"golang.org/x/crypto/ssh"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/observer"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/test/terraform"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// sensitive is a value that no observer may see.
const sensitive = "5ec2e7aa-0000-4000-8000-000000000001"

// observed is an override of the example's cluster.
const observed = `
resource "holdfast_cluster" "this" {
  observer_keys = [for name in var.observers : file(name)]
  settings      = { "acl.enabled" = "true", "acl.default_policy" = "deny" }
  provision     = [{ name = "motd", file = { path = "/etc/motd", content = "` + sensitive + `" } }]
}
`

// observedObjects are objects that a refresh reads through the agents.
const observedObjects = `
variable "observers" { default = ["observer.pub"] }
resource "holdfast_kv" "secret" {
  location   = holdfast_cluster.this.location
  cluster_id = holdfast_cluster.this.id
  key        = "app/secret"
  value      = "` + sensitive + `"
}
resource "holdfast_acl_policy" "app" {
  location   = holdfast_cluster.this.location
  cluster_id = holdfast_cluster.this.id
  name       = "app"
  rules      = "key_prefix \"app/\" { policy = \"write\" }"
}
resource "holdfast_acl_token" "app" {
  location             = holdfast_cluster.this.location
  cluster_id           = holdfast_cluster.this.id
  accessor_id          = "` + appAccessor + `"
  policies             = [holdfast_acl_policy.app.id]
  secret_id_wo         = "` + sensitive + `"
  secret_id_wo_version = 1
}
`

const appAccessor = "acce5502-0000-4000-8000-000000000001"

// The exit codes of examples/drift-check/check.sh.
const (
	noDrift     = 0
	failedCheck = 1
	drifted     = 2
	notObserved = 3
)

// driftCheck runs the guide's check as the scheduled job does.
type driftCheck struct {
	*cloud
	keyFile string
}

// newDriftCheck adds the guide's files and an observer's key to the configuration.
func newDriftCheck(t *testing.T, k kind) driftCheck {
	t.Helper()
	tier.Need(t, tier.Long)
	if os.Getenv(projectVariable) != "" {
		t.Skip("it needs the emulator's permissions and addresses")
	}
	c := newCloud(t, k)
	c.zones = map[string]string{"a": "us-east4-a", "web": "us-east4-a"}
	d := driftCheck{c, filepath.Join(c.tf.Path, "observer")}
	if out, err := exec.CommandContext(t.Context(), "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", "drift-check", "-f", d.keyFile).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	_, request, err := pki.NewClientRequest()
	if err != nil {
		t.Fatal(err)
	}
	c.tf.File(t, "certified.tf", fmt.Sprintf(certified, request))
	c.tf.File(t, "health.tf", d.source("examples/drift-check/health.tf"))
	c.tf.File(t, "observed_override.tf", observed)
	c.tf.File(t, "observed.tf", observedObjects)
	return d
}

func (d driftCheck) source(path string) string {
	d.t.Helper()
	b, err := os.ReadFile(filepath.Join("..", "..", path))
	if err != nil {
		d.t.Fatal(err)
	}
	return string(b)
}

// expect runs check.sh, and checks its exit code and that its output has the texts.
func (d driftCheck) expect(what string, code int, texts ...string) {
	d.t.Helper()
	cmd := exec.CommandContext(d.t.Context(), "sh", "-c", d.source("examples/drift-check/check.sh"), "check.sh",
		"-var", "require_healthy=true", "-var", "private_key_file="+d.keyFile)
	cmd.Dir, cmd.Env = d.tf.Path, append(slices.Clone(d.tf.Env), "TERRAFORM="+os.Getenv("TF_ACC_TERRAFORM_PATH"))
	out, err := cmd.CombinedOutput()
	lacks := slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(terraform.Unwrap(string(out)), text) })
	if cmd.ProcessState.ExitCode() != code || lacks {
		d.t.Errorf("%s: want exit code %d and %q, got %v:\n%s", what, code, texts, err, out)
	}
}

// login logs in to node a as an observer.
func (d driftCheck) login() (*ssh.Client, error) {
	key, err := os.ReadFile(d.keyFile)
	if err != nil {
		return nil, err
	}
	signer, err := ssh.ParsePrivateKey(key)
	if err != nil {
		return nil, err
	}
	return ssh.Dial("tcp", sshAddress(d.instance("a")), &ssh.ClientConfig{User: observer.User, Auth: []ssh.AuthMethod{ssh.PublicKeys(signer)},
		HostKeyCallback: ssh.InsecureIgnoreHostKey()})
}

// checkLimits checks what the key can do on the machine without the provider.
func (d driftCheck) checkLimits() {
	t := d.t
	t.Helper()
	client, err := d.login()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = client.Close() }()
	for network, address := range map[string]string{"tcp": "127.0.0.1:8500", "unix": observer.Socket} {
		if conn, err := client.Dial(network, address); err == nil {
			_ = conn.Close()
			t.Errorf("sshd forwards to %s", address)
		}
	}
	for request, status := range map[string]string{
		"GET /v1/status": "200", "GET /v1/kv/app/secret": "200", "GET /v1/acl/token/" + appAccessor: "200",
		"GET /v1/engine/token": "403", "GET /v1/snapshot": "403", "POST /v1/engine/stop": "403", "DELETE /v1/kv/app/secret": "403",
	} {
		if out := d.send(client, request); !strings.Contains(out, "HTTP/1.1 "+status) || strings.Contains(out, sensitive) || strings.Contains(out, "uid=") {
			t.Errorf("%s: want status %s and no secret, got:\n%s", request, status, out)
		}
	}
	d.checkCommandLine()
}

// checkCommandLine checks what the key can do with a location.
func (d driftCheck) checkCommandLine() {
	t := d.t
	t.Helper()
	var state struct {
		Outputs struct{ Location struct{ Value string } }
	}
	must(t, json.Unmarshal([]byte(readFile(t, filepath.Join(d.tf.Path, "terraform.tfstate"))), &state))
	const refused = "can neither change a node nor read its secrets"
	for line, want := range map[string]struct {
		code int
		text string
	}{
		"status": {0, "leader"}, "acl policy read -name app": {0, "key_prefix"},
		"kv get app/secret": {1, refused}, "kv put app/secret other": {1, refused}, "acl token list": {1, refused},
		"ssh a id": {1, "no shell"}, "console": {1, "cannot read the console"},
	} {
		cmd := exec.CommandContext(t.Context(), terraform.Built(t), strings.Fields(line)...)
		cmd.Env = append(slices.Clone(d.tf.Env), "HOLDFAST_LOCATION="+state.Outputs.Location.Value, "HOLDFAST_READ_ONLY=true", "HOLDFAST_SSH_PRIVATE_KEY_FILE="+d.keyFile)
		out, err := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() != want.code || !strings.Contains(string(out), want.text) || strings.Contains(string(out), sensitive) {
			t.Errorf("holdfast %s: want %+v and no secret, got %v:\n%s", line, want, err, out)
		}
	}
}

// send asks the machine to run id, and writes an HTTP request to whatever runs instead.
func (d driftCheck) send(client *ssh.Client, request string) string {
	d.t.Helper()
	session, err := client.NewSession()
	if err != nil {
		d.t.Fatal(err)
	}
	defer func() { _ = session.Close() }()
	in, err := session.StdinPipe() // it stays open, because the agent cancels a request at the end of its input
	if err != nil {
		d.t.Fatal(err)
	}
	var out strings.Builder
	session.Stdout = &out
	if err = session.Start("id"); err == nil {
		_, err = fmt.Fprintf(in, "%s HTTP/1.1\r\nHost: agent\r\n\r\n", request)
	}
	if err == nil {
		err = session.Wait()
	}
	if err != nil {
		d.t.Errorf("%s: %v", request, err)
	}
	return out.String()
}

// permissionsIn returns the permissions in the table of a page.
func (d driftCheck) permissionsIn(page string) (all []string) {
	text := strings.ReplaceAll(d.source(page), "`", "")
	for _, row := range regexp.MustCompile(`(?m)^\| (compute\..*) \| (.*) \|$`).FindAllStringSubmatch(text, -1) {
		for resource := range strings.SplitSeq(row[1], ", ") {
			for verb := range strings.SplitSeq(row[2], ", ") {
				all = append(all, resource+"."+verb)
			}
		}
	}
	if len(all) == 0 {
		d.t.Fatalf("%s has no table of permissions", page)
	}
	return all
}

// TestDriftCheckOverSSH follows the guide on existing machines: a server and a client node, with TLS and default deny.
func TestDriftCheckOverSSH(t *testing.T) {
	d := newDriftCheck(t, ofContainers)
	d.tf.File(t, "ssh_override.tf", fmt.Sprintf(overSSH, d.blankMachine(t, "a"), d.blankMachine(t, "web"), "null"))
	d.configure("observers", "[]")
	d.tf.Apply(t)
	d.expect("the key is not declared", notObserved, "observer_keys")

	const engine = "systemctl show --property=MainPID holdfast-engine"
	before := d.output(t, "a", engine)
	d.configure("observers", `["observer.pub"]`)
	d.tf.Apply(t)
	if after := d.output(t, "a", engine); after != before {
		t.Errorf("adding a key restarted the engine: %s, then %s", before, after)
	}
	d.expect("nothing has changed", noDrift, "No changes")
	d.checkLimits()

	// The first four connections to each machine fail, which is more than one refresh attempts.
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	d.proxy("sh", "-c", `echo >>"$1"; [ "$(wc -l <"$1")" -gt 4 ] || exit 1; shift; exec "$@"`, "flaky",
		filepath.Join(t.TempDir(), "{host}"), self, relayArgument, "{host}:{port}")
	d.expect("the tunnels fail at first", noDrift)
	d.tf.File(t, "proxy_override.tf", "")

	d.output(t, "web", "sudo systemctl stop holdfast-agent")
	d.expect("an agent is stopped", notObserved, "node web:")
	if out := d.plan(); !strings.Contains(terraform.Unwrap(out), "not evidence of drift") {
		t.Errorf("an operator's plan:\n%s", out)
	}
	d.output(t, "web", "sudo systemctl start holdfast-agent")

	d.output(t, "a", "echo other | sudo tee /etc/motd; HOLDFAST_HTTP_TOKEN="+sensitive+" holdfast kv put app/secret other")
	d.expect("a file and a key were changed", drifted, "node a: provision:", "(changed by another client)")
	operator := slices.Clone(d.tf.Env)
	d.tf.Env = append(d.tf.Env, "HOLDFAST_READ_ONLY=true")
	if out := d.tf.Must(t, 1, "apply", "-auto-approve", "-input=false", "-var", "private_key_file="+d.keyFile); !strings.Contains(out, "The provider is read-only") {
		t.Errorf("a read-only apply:\n%s", out)
	}
	d.tf.Env = operator

	d.configure("observers", "[]")
	d.tf.Apply(t)
	d.tf.RequireEmptyPlan(t)
	if client, err := d.login(); err == nil {
		_ = client.Close()
		t.Error("a removed key still logs in")
	}
}

// TestDriftCheckOnGCE follows the guide with only the permissions that it lists.
func TestDriftCheckOnGCE(t *testing.T) {
	d := newDriftCheck(t, ofContainers)
	d.zones = map[string]string{"a": "us-east4-a"}
	d.configure("zones", `{ a = "us-east4-a" }`)
	d.tf.Apply(t)
	d.checkLimits()

	granted := d.permissionsIn("docs/guides/drift.md")
	denied := slices.DeleteFunc(d.permissionsIn("docs/reference/gce-access.md"), func(p string) bool { return slices.Contains(granted, p) })
	reads := regexp.MustCompile(`\.(get[A-Za-z]*|list|listInstances|aggregatedList)$`)
	expect := func(what string, code int, texts ...string) {
		t.Helper()
		d.server.Deny(d.project, denied...)
		defer d.server.Deny(d.project)
		before := len(d.server.Calls())
		d.expect(what, code, texts...)
		for _, call := range d.server.Calls()[before:] {
			if !reads.MatchString(call.Method) {
				t.Errorf("%s: the check called %s", what, call.Method)
			}
		}
	}
	expect("nothing has changed", noDrift, "No changes")

	zone, name := d.zones["a"], d.name+"-a"
	d.done(d.instances.Stop(t.Context(), &computepb.StopInstanceRequest{Project: d.project, Zone: zone, Instance: name}))
	expect("the only machine is stopped, so its keys cannot be read", notObserved, "start machine "+name)
	d.done(d.instances.Start(t.Context(), &computepb.StartInstanceRequest{Project: d.project, Zone: zone, Instance: name}))
	wait.Within(t, 2*time.Minute, "the engine serves after the boot", func() bool {
		shell := d.newShell("a")
		defer shell.Drop()
		_, err := shell.Run(t.Context(), "HOLDFAST_HTTP_TOKEN="+sensitive+" holdfast kv get app/secret")
		return err == nil
	})

	rule := "holdfast-" + d.name + "-nodes"
	d.done(d.firewalls.Patch(t.Context(), &computepb.PatchFirewallRequest{Project: d.project, Firewall: rule,
		FirewallResource: &computepb.Firewall{Name: &rule, SourceTags: []string{"everybody"}}}))
	expect("a firewall rule was changed", drifted, "firewall rule "+rule)

	denied = append(denied, "compute.disks.list")
	expect("a permission is missing", notObserved, "compute.disks.list", "Grant the read permissions")
}
