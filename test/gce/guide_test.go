// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs

package gce

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/world"
	"github.com/holdfastdb/terraform-provider-holdfast/test/terraform"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// TestGuide runs the commands of the guide as printed, from a laptop, in a project that has just been created.
func TestGuide(t *testing.T) {
	emulatedOnly(t)
	t.Run("resource", func(t *testing.T) {
		g := newGuide(t)
		g.tf.Path = t.TempDir()
		g.tf.File(t, "main.tf", g.configuration("Without the module"))
		g.prepare()
		g.requireNoWarningOfTheProject(g.run("terraform init && terraform apply"))
		g.survivesStall()
		g.handOver(g.tf.Path, "holdfast_cluster.orders")
	})
	t.Run("module", func(t *testing.T) {
		g := newGuide(t)
		backups := newBucket(t)
		g.tf = g.copyModule(t, backups)
		if !strings.Contains(g.page, "`examples/modules/gce/examples/"+filepath.Base(g.tf.Path)+"`") {
			t.Error("the guide does not name the directory in which the module's source is valid")
		}
		must(t, os.RemoveAll(g.tf.Path))
		must(t, os.Mkdir(g.tf.Path, 0o700))
		g.tf.File(t, "main.tf", g.configuration("From one apply to an application"))
		g.tf.File(t, "bucket_override.tf", fmt.Sprintf(trustBucket, backups.certificate))
		g.prepare()
		g.createModuleGroups("holdfast")
		g.refusesBinaryForMac()
		out := g.run(g.block("openssl req") + "\nprintf %s \"$TF_VAR_app_token\" >token")
		if !strings.Contains(terraform.Unwrap(out), "values that are not known yet") {
			t.Errorf("the first plan does not name the checks that it skips:\n%s", out)
		}
		token := readFile(t, filepath.Join(g.tf.Path, "token"))
		g.tf.Env = append(g.tf.Env, "TOKEN="+token, "TF_VAR_app_token="+token)

		// The emulator has no balancer and no DNS, so the application connects to a server.
		server := g.instance("a").GetNetworkInterfaces()[0].GetNetworkIP()
		curl := fmt.Sprintf(`curl() { command curl -q -sS --noproxy '*' --interface %s --connect-to ::%s: "$@"; }`, world.Insider, server)
		if out := g.run(curl + "\n" + g.block("curl --cacert")); strings.TrimSpace(out) != "true" {
			t.Errorf("the application's write: %s", out)
		}
		wait.Within(t, time.Minute, "the bucket has a backup", backups.hasBackup)
		g.followRunbook()
		g.handOver(filepath.Join(g.tf.Path, "..", ".."), "module.orders")
	})
}

// trustBucket lets the machines trust the stand-in for Cloud Storage.
const trustBucket = `module "orders" {
  provision = [{ name = "trust", file = { path = "/etc/ssl/certs/bucket.pem", content = %q } }]
}
`

// guide is a new project, and the operators who follow the guide in it.
type guide struct {
	*cloud
	page  string
	homes map[string]string // by operator; each holds only an SSH key
}

func readFile(t testing.TB, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return string(text)
}

func newGuide(t *testing.T) *guide {
	t.Helper()
	k := ofContainers.lenient().fromLaptop()
	k.brandNew = true
	k.config = emulator.Config{Project: "acme-prod", Zones: []string{"us-east4-a", "us-east4-b", "us-east4-c"}}
	g := &guide{cloud: newCloud(t, k), page: readFile(t, "../../docs/guides/gce.md"), homes: map[string]string{}}
	g.name, g.zones = "orders", map[string]string{"a": "us-east4-a", "b": "us-east4-b", "c": "us-east4-c"}
	g.homes["first"] = g.home()
	key := bytes.TrimSpace(ssh.MarshalAuthorizedKey(g.signer.PublicKey())) // a pasted key often lacks its newline
	must(t, os.WriteFile(filepath.Join(g.homes["first"], ".ssh", "id_ed25519.pub"), key, 0o600))
	return g
}

// prepare gives the first operator the provider and the others' public keys, and runs the guide's first commands.
func (g *guide) prepare() {
	g.t.Helper()
	for _, operator := range []string{"colleague", "ci"} {
		g.homes[operator] = g.t.TempDir()
		g.run(fmt.Sprintf("mkdir %[1]s/.ssh\nssh-keygen -q -t ed25519 -N '' -f %[1]s/.ssh/id_ed25519\ncp %[1]s/.ssh/id_ed25519.pub %s.pub", g.homes[operator], operator))
	}
	mirror := g.t.TempDir() // with it, terraform init needs no registry
	for _, registry := range []string{"registry.terraform.io", "registry.opentofu.org"} {
		dir := filepath.Join(mirror, registry, "holdfastdb", "holdfast", "0.0.1", runtime.GOOS+"_"+runtime.GOARCH)
		must(g.t, os.MkdirAll(dir, 0o700))
		must(g.t, os.Symlink(filepath.Join(filepath.Dir(terraform.Built(g.t)), "terraform-provider-holdfast"), filepath.Join(dir, "terraform-provider-holdfast_v0.0.1")))
	}
	rc := filepath.Join(mirror, "terraformrc")
	must(g.t, os.WriteFile(rc, fmt.Appendf(nil, "provider_installation {\n  filesystem_mirror { path = %q }\n}\n", mirror), 0o600))
	g.tf.Env = append(g.tf.Env, "TF_CLI_CONFIG_FILE="+rc, "HOME="+g.homes["first"])
	g.run(g.block("gcloud services enable"))
}

var terraformBlock = regexp.MustCompile("(?ms)^```terraform\n(.*?)^```$")

// configuration returns the Terraform code that a section of the guide prints.
func (g *guide) configuration(heading string) (code string) {
	g.t.Helper()
	_, section, _ := strings.Cut(g.page, "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, m := range terraformBlock.FindAllStringSubmatch(section, -1) {
		code += m[1]
	}
	if code == "" {
		g.t.Fatalf("the guide prints no configuration under %q", heading)
	}
	return code
}

var consoleBlock = regexp.MustCompile("(?ms)^```console\n(.*?)^```$")

// block returns the commands of the guide's only block that contains text.
func (g *guide) block(text string) string {
	g.t.Helper()
	blocks := slices.DeleteFunc(consoleBlock.FindAllStringSubmatch(g.page, -1), func(m []string) bool { return !strings.Contains(m[1], text) })
	if len(blocks) != 1 {
		g.t.Fatalf("the guide has %d blocks with %q, want 1", len(blocks), text)
	}
	var script string
	for line := range strings.Lines(blocks[0][1]) {
		if command, prompt := strings.CutPrefix(line, "$ "); prompt || strings.HasPrefix(line, " ") {
			script += command
		}
	}
	return script
}

// shellPrelude selects the test's Terraform, and replaces a tool that few build machines have.
const shellPrelude = `set -euo pipefail
terraform() { command "$GUIDE_TERRAFORM" "$@"; }
uuidgen() { cat /proc/sys/kernel/random/uuid; }
`

// run runs commands in the working directory, confirms an apply, and returns the output.
func (g *guide) run(script string) string {
	g.t.Helper()
	out, err := g.command(script).CombinedOutput()
	if err != nil {
		g.t.Fatalf("%s\n%v:\n%s", script, err, terraform.Tail(string(out), 60))
	}
	return string(out)
}

func (g *guide) command(script string) *exec.Cmd {
	script = strings.ReplaceAll(script, " && ", "\n") // set -e ignores a failure on the left
	cmd := exec.CommandContext(g.t.Context(), "bash", "-c", shellPrelude+script)
	cmd.Dir, cmd.Stdin = g.tf.Path, strings.NewReader("yes\n")
	cmd.Env = append(slices.Clone(g.tf.Env), "GUIDE_TERRAFORM="+g.tf.Program(), "TF_CLI_ARGS=-no-color")
	return cmd
}

// requireNoWarningOfTheProject checks that the guide's preparation is complete.
func (g *guide) requireNoWarningOfTheProject(out string) {
	g.t.Helper()
	for _, title := range []string{"Firewall rule", "The plan skipped", "The credentials", "Backups cannot"} {
		if strings.Contains(out, "Warning: "+title) {
			g.t.Errorf("the guide leaves a warning %q:\n%s", title, terraform.Tail(out, 80))
		}
	}
}

// refusesBinaryForMac checks the first plan of the module, in which the cluster has unknown values.
func (g *guide) refusesBinaryForMac() {
	g.t.Helper()
	binary := filepath.Join(g.t.TempDir(), "holdfast")
	must(g.t, os.WriteFile(binary, []byte("\xcf\xfa\xed\xfe, as a binary for macOS begins"), 0o700))
	g.run(strings.SplitN(g.block("openssl req"), "\n", 2)[0] + "\nterraform init")
	onMac := *g.tf
	onMac.Env = append(slices.Clone(g.tf.Env), "HOLDFAST_BINARY="+binary, "TF_VAR_app_token="+appToken)
	out := onMac.Must(g.t, 1, "plan", "-input=false")
	if !strings.Contains(terraform.Unwrap(out), "is not a Linux binary") {
		g.t.Errorf("the plan does not refuse the binary:\n%s", terraform.Tail(out, 40))
	}
}

// handOver lets the colleague and then CI work in another checkout of root. The copy of the state stands in for a shared backend.
func (g *guide) handOver(root, cluster string) {
	g.t.Helper()
	below, err := filepath.Rel(root, g.tf.Path)
	must(g.t, err)
	checkout := g.t.TempDir()
	g.run(fmt.Sprintf("tar -C %s --exclude .terraform -c . | tar -C %s -x", root, checkout))
	g.tf.Path = filepath.Join(checkout, below)
	g.tf.Env = append(g.tf.Env, "HOME="+g.homes["colleague"])
	out := g.run(g.block("terraform plan"))
	if !strings.Contains(out, "No changes.") {
		g.t.Errorf("the colleague's plan:\n%s", terraform.Tail(out, 60))
	}
	g.requireNoWarningOfTheProject(out)
	g.tf.File(g.t, "kept.tf", strings.ReplaceAll(strings.ReplaceAll(kept, "holdfast_cluster.this", cluster), "module.orders.id", "module.orders.cluster_id"))
	g.tf.Apply(g.t)

	g.tf.Env = append(g.tf.Env, "HOME="+g.t.TempDir(), "HOLDFAST_SSH_PRIVATE_KEY="+readFile(g.t, filepath.Join(g.homes["ci"], ".ssh", "id_ed25519")))
	g.run("grep -v -F -f colleague.pub operators.pub >rest.pub\nmv rest.pub operators.pub")
	g.tf.Apply(g.t)
	g.tf.RequireEmptyPlan(g.t)
	revoked := strings.Fields(readFile(g.t, filepath.Join(g.tf.Path, "colleague.pub")))[1]
	if metadata := g.instance("a").GetMetadata().String(); strings.Contains(metadata, revoked) {
		g.t.Errorf("CI has not revoked the colleague's key: %s", metadata)
	}
}

// freezeData stalls a machine's data disk. A timer thaws it if the test cannot.
const freezeData = `mountpoint -q /srv/holdfast/data1 && sudo systemd-run --quiet --on-active=180 fsfreeze --unfreeze /srv/holdfast/data1 &&
sudo fsfreeze --freeze /srv/holdfast/data1`

// survivesStall checks that every server has failover, and accepts writes while all data disks stall.
func (g *guide) survivesStall() {
	g.t.Helper()
	nodes := g.nodes()
	for _, n := range nodes {
		store, err := n.store(g.t.Context())
		if err != nil || store.Failover.Mode != "side-disk" {
			g.t.Fatalf("node %s has no failover: %+v, %v", n.name, store, err)
		}
	}
	for _, n := range nodes {
		g.output(g.t, n.name, freezeData)
		defer g.output(g.t, n.name, "sudo fsfreeze --unfreeze /srv/holdfast/data1")
	}
	for _, n := range nodes {
		wait.Within(g.t, 45*time.Second, "node "+n.name+" accepts writes during the stall", func() bool {
			_, err := n.shell.Run(g.t.Context(), "for i in 1 2 3 4 5; do timeout 10 holdfast kv put stalled/$i yes || exit; done")
			return err == nil
		})
	}
}
