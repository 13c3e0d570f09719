// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs && long

package move

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/page"
	"github.com/holdfastdb/terraform-provider-holdfast/test/terminal"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

const guidePath = "../../docs/guides/migrate-from-consul.md"

// A guide takes the steps of the page on a fleet. It changes nothing in a command but the addresses of the servers.
type guide struct {
	*fleet
	text   string
	blocks []page.Block
	// followed has the commands and files of the page that were used.
	followed map[string]bool
}

func (f *fleet) openGuide() *guide {
	f.t.Helper()
	text, err := os.ReadFile(guidePath)
	must(f.t, err)
	return &guide{fleet: f, text: string(text), blocks: page.Blocks(string(text)), followed: map[string]bool{}}
}

// steps returns the commands and the example files of the page.
func (g *guide) steps() (all []string) {
	for _, b := range g.blocks {
		if b.Language == "hcl" {
			all = append(all, b.Text)
		}
		all = append(all, b.Commands()...)
	}
	return all
}

// step returns the only command or example file that matches a pattern.
func (g *guide) step(pattern string) string {
	g.t.Helper()
	matches := regexp.MustCompile(pattern).MatchString
	found := slices.DeleteFunc(g.steps(), func(step string) bool { return !matches(step) })
	if len(found) != 1 {
		g.t.Fatalf("the guide has %d steps that match %s, want 1", len(found), pattern)
	}
	g.followed[found[0]] = true
	return found[0]
}

// quoted returns a command or a path, which a sentence of the page must quote.
func (g *guide) quoted(text string) string {
	g.t.Helper()
	if !strings.Contains(g.text, "`"+text+"`") {
		g.t.Fatalf("the guide does not quote %s", text)
	}
	return text
}

func (g *guide) expectAllFollowed() {
	g.t.Helper()
	for _, step := range g.steps() {
		if !g.followed[step] {
			g.t.Errorf("the test omits this step of the guide:\n%s", step)
		}
	}
}

// operate runs a command on the operator's terminal, and confirms its question. It returns the output.
func (g *guide) operate(command string) string {
	g.t.Helper()
	ctx, cancel := context.WithTimeout(g.t.Context(), patience)
	defer cancel()
	argv := g.operator.shell(command)
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Env = g.operator.env
	var screen strings.Builder
	began := now()
	err := terminal.Run(cmd, "yes", &screen)
	g.t.Logf("%s to %s $ %s\n%s", began, now(), command, screen.String())
	must(g.t, err)
	return screen.String()
}

// switchWith runs a switch, whose output must not send the operator after machines that have followed it.
func (g *guide) switchWith(command string) {
	g.t.Helper()
	if out := g.operate(command); !strings.Contains(out, fmt.Sprintf("%d of %[1]d are ready", len(g.clients))) {
		g.t.Errorf("%s does not report that all machines are ready", command)
	}
}

// copyConfig copies a machine's files of Consul, and edits the copy.
func (g *guide) copyConfig(m *machine) {
	g.t.Helper()
	m.run(g.step(`^cp -r`))
	const file = "/etc/holdfast.d/consul.hcl"
	m.write(file, strings.NewReplacer("/opt/consul", "/var/lib/holdfast", addressList(g.consuls), addressList(g.holdfasts)).Replace(m.read(file)))
}

// startServers starts Holdfast's servers, and sets up the operator's shell.
func (g *guide) startServers() {
	g.t.Helper()
	var addresses []string
	for _, m := range g.holdfasts {
		g.configureServer(m)
		g.copyConfig(m)
		m.run(g.step(`^holdfast validate`))
		g.startHoldfast(m)
		addresses = append(addresses, m.Addr.String())
	}
	for _, m := range g.holdfasts {
		g.direct(m).await(http.MethodGet, "/v1/acl/token/self", "")
	}

	client := g.ca.Issue("ops")
	for name, text := range map[string]string{
		"consul-ca.pem": string(g.ca.Root), "ca.crt": string(g.ca.Root), "client.ops.crt": string(client.Chain), "client.ops.key": string(client.Key),
		"consul.token": rootToken, "holdfast.token": rootToken,
	} {
		g.operator.write(name, text)
	}
	var consuls []string
	for _, m := range g.consuls {
		consuls = append(consuls, "https://"+m.Addr.String()+":8501")
	}
	local := strings.NewReplacer("https://consul.internal:8501", strings.Join(consuls, ","), "10.0.0.1,10.0.0.2,10.0.0.3", strings.Join(addresses, ","))
	for _, variable := range []string{"CONSUL_HTTP_ADDR", "HOLDFAST_HTTP_ADDR", "HOLDFAST_CACERT"} {
		assignments := strings.Fields(local.Replace(g.step(`^export ` + variable)))[1:]
		g.operator.env = append(g.operator.env, assignments...)
	}
}

// startHoldfast starts the server or the client node of a machine.
func (g *guide) startHoldfast(m *machine) {
	g.t.Helper()
	pattern := `^holdfast engine -server=false`
	if slices.Contains(g.holdfasts, m) {
		pattern = `^holdfast engine -config-dir`
	}
	m.holdfast = m.start("holdfast", g.step(pattern))
}

func (g *guide) prepareCommand() string { return g.step(`^holdfast migrate -prepare`) }

func (g *guide) prepare() {
	g.t.Helper()
	if out := g.operate(g.step(`^holdfast migrate -dry-run`)); strings.Contains(out, "must create new ones") || strings.Contains(out, "must be registered") {
		g.t.Error("the dry run says that sessions or services are not copied")
	}
	g.operate(g.prepareCommand())
}

const moveFile = "/etc/holdfast.d/zz-move.hcl"

func (g *guide) prepareMachine(m *machine) {
	g.t.Helper()
	g.copyConfig(m)
	m.write(g.quoted(moveFile), g.step(`consul_agent \{`))
	g.startHoldfast(m)
	g.redirect(m)
}

func (g *guide) redirect(m *machine) {
	g.t.Helper()
	began := now()
	out := m.run(g.step(`^holdfast redirect -config-dir`) + " 2>&1")
	g.t.Logf("%s to %s %s: %s", began, now(), m.name, out)
}

func (g *guide) returnMachine(m *machine) {
	g.t.Helper()
	began := now()
	out := m.run(g.step(`^holdfast redirect -config-dir`) + " " + g.quoted("-undo") + " 2>&1")
	g.t.Logf("%s to %s %s: %s", began, now(), m.name, out)
}

// prepareMachines returns when no machine remains.
func (g *guide) prepareMachines() {
	g.t.Helper()
	for _, m := range g.clients {
		g.prepareMachine(m)
	}
	g.expectRemaining()
}

// prepareAll takes all steps before the fence.
func (g *guide) prepareAll() {
	g.t.Helper()
	g.startServers()
	g.prepare()
	g.prepareMachines()
}

const fenceFile = "/etc/consul.d/zz-fence.hcl"

func (g *guide) placeFence() {
	g.t.Helper()
	for _, m := range g.consuls {
		m.write(g.quoted(fenceFile), g.step(`write_rate`))
	}
}

func (g *guide) removeFence() {
	g.t.Helper()
	for _, m := range g.consuls {
		must(g.t, os.RemoveAll(m.path(fenceFile)))
	}
}

func (g *guide) switchCommand() string { return g.step(`^holdfast migrate -switch$`) }

func (g *guide) backCommand() string { return g.step(`^holdfast migrate -switch -reverse`) }

func (g *guide) switchOver() {
	g.t.Helper()
	g.operate(g.step(`^holdfast migrate -status`))
	g.placeFence()
	g.switchWith(g.switchCommand())
	g.expectPhase(migrateproto.Switched)
}

func (g *guide) switchBack() {
	g.t.Helper()
	g.removeFence()
	g.switchWith(g.backCommand())
	g.expectPhase(migrateproto.Preparing)
}

func (g *guide) finalize() {
	g.t.Helper()
	g.operate(g.step(`^holdfast migrate -finalize`))
	g.expectPhase(migrateproto.Finalized)
}

// replaceAgent stops a machine's agent, and gives its ports to the running node.
func (g *guide) replaceAgent(m *machine) {
	g.t.Helper()
	m.stopAgent()
	g.t.Logf("%s %s: %s", now(), m.name, m.run(g.quoted("holdfast redirect -undo -config-dir /etc/holdfast.d")))
	must(g.t, os.Remove(m.path(moveFile)))
	m.write("/etc/holdfast.d/defaults.hcl", "ports { dns = 8600 }\n"+g.quoted(`client_addr = "127.0.0.1"`))
	m.run("HOLDFAST_HTTP_TOKEN=" + rootToken + " " + g.quoted("holdfast reload"))
}

// status is the output of holdfast migrate -json.
type status struct {
	Phase     migrateproto.Phase `json:"phase"`
	Remaining []struct {
		Node   string `json:"node"`
		Reason string `json:"reason"`
	} `json:"remaining"`
	Unknown       string  `json:"unknown"`
	Machines      int     `json:"machines"`
	Prepared      int     `json:"prepared"`
	ExpectedPause float64 `json:"expected_pause_seconds"`
	Pause         float64 `json:"pause_seconds"`
	Fenced        bool    `json:"fenced"`
	Before        string  `json:"before"`
	Next          string  `json:"next"`
	Revert        string  `json:"revert"`
}

// script runs a command of holdfast migrate as a script would.
func (g *guide) script(command string) status {
	g.t.Helper()
	return decode[status](g.t, g.operator.run(command+" -json -auto-approve"))
}

func (g *guide) status() status {
	g.t.Helper()
	return g.script(g.step(`^holdfast migrate -status`))
}

// move returns the stored state of the move.
func (f *fleet) move() migrateproto.Move {
	f.t.Helper()
	return decode[migrateproto.Move](f.t, f.direct(f.leader(f.holdfasts)).await(http.MethodGet, migrateproto.MovePath, ""))
}

func (g *guide) expectPhase(want migrateproto.Phase) {
	g.t.Helper()
	if got := g.status(); got.Phase != want {
		g.t.Fatalf("the status is %+v, want the phase %s", got, want)
	}
}

// expectRemaining waits until the status names exactly the machines.
func (g *guide) expectRemaining(machines ...*machine) {
	g.t.Helper()
	var want []string
	for _, m := range machines {
		want = append(want, m.name)
	}
	must(g.t, wait.Retry(time.Second, patience, func() error {
		s := g.status()
		var got []string
		for _, m := range s.Remaining {
			got = append(got, m.Node)
		}
		if !slices.Equal(got, want) || s.Machines != len(g.clients) || s.Prepared != len(g.clients)-len(want) {
			return fmt.Errorf("the status is %+v, want %v to remain", s, want)
		}
		return nil
	}))
}
