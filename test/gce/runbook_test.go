// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs

package gce

import (
	"bufio"
	"context"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/holdfastdb/terraform-provider-holdfast/test/terraform"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

const runbookDir = "../../examples/monitoring"

// onCall is a person with a laptop, the holdfast binary and the runbook, and without a certificate or a token.
type onCall struct {
	*guide
	book string
	env  []string
}

// followRunbook causes three alerts in the guide's cluster, runs what the runbook prints for each, and opens the console.
func (g *guide) followRunbook() {
	t := g.t
	t.Helper()
	p := onCall{guide: g, book: readFile(t, filepath.Join(runbookDir, "RUNBOOK.md"))}
	start, _, _ := strings.Cut(p.book, "\n## ")
	commands := commandsOf(start)
	export, first, console := commands[0], commands[1:len(commands)-1], commands[len(commands)-1]
	p.env = append(slices.Clone(g.tf.Env), strings.TrimPrefix(export, "export "))
	p.requireOutput(first, "health: healthy", `"node":`)

	// HoldfastServerUnreachable
	g.output(t, "b", "sudo curl -fsS --unix-socket /run/holdfast/agent.sock -X POST http://agent/v1/engine/stop")
	advice := p.adviceFor("HoldfastServerUnreachable")
	p.requireOutput(quotedIn(advice), "refused")
	onMachine := "holdfast ssh b <<'END'\n" + strings.Join(commandsOf(advice), "\n") + "\nEND"
	p.requireOutput([]string{onMachine}, "holdfast-agent.service", `"state": "stopped"`)
	if !strings.Contains(advice, "`terraform apply`") {
		t.Errorf("the advice has no apply:\n%s", advice)
	}
	g.tf.Apply(t)
	p.requireOutput([]string{"holdfast status -check"}, "health: healthy")

	// HoldfastLogOnSecondary
	g.output(t, "a", freezeData)
	p.requireOutput(append([]string{"holdfast kv put stalled yes"}, quotedIn(p.adviceFor("HoldfastLogOnSecondary"))...), "secondary (hung", "/dev/")
	p.requireOutput([]string{"holdfast ssh a sudo fsfreeze --unfreeze /srv/holdfast/data1"})
	p.requireOutput([]string{"holdfast status -check"}, "health: healthy")

	// HoldfastPrefixQuotaFilling
	fill := "holdfast kv put team-a/large " + strings.Repeat("x", 60<<10)
	p.requireOutput([]string{"holdfast settings set quota.prefix.team-a/ 64KiB", fill})
	p.requireOutput(first, "team-a/")
	raise := commandsOf(p.adviceFor("HoldfastPrefixQuotaFilling"))
	p.requireOutput([]string{raise[0], strings.Replace(fill, "large", "second", 1), raise[1]})

	p.openConsole(console)
}

var (
	guideLink      = regexp.MustCompile(`See \[[^]]+\]\(([^#)]+)#([^)]+)\)`)
	nextHeading    = regexp.MustCompile(`(?m)^#+ `)
	printedCommand = regexp.MustCompile(`(?m)^\$ (.*?)(?: +# .*)?$`)
	quotedCommand  = regexp.MustCompile("`(holdfast [^`]+)`")
)

// adviceFor returns the section of the guide to which the runbook sends the reader of an alert.
func (p onCall) adviceFor(alert string) string {
	p.t.Helper()
	_, section, _ := strings.Cut(p.book, "\n## "+alert+"\n")
	link := guideLink.FindStringSubmatch(nextHeading.Split(section, 2)[0])
	if link == nil {
		p.t.Fatalf("the runbook links to no guide for %s", alert)
	}
	for _, section := range nextHeading.Split(readFile(p.t, filepath.Join(runbookDir, link[1])), -1) {
		if title, text, _ := strings.Cut(section, "\n"); strings.EqualFold(strings.ReplaceAll(title, " ", "-"), link[2]) {
			return text
		}
	}
	p.t.Fatalf("%s has no section %s", link[1], link[2])
	return ""
}

func commandsOf(text string) []string { return submatches(printedCommand, text) }
func quotedIn(text string) []string   { return submatches(quotedCommand, text) }

func submatches(re *regexp.Regexp, text string) (all []string) {
	for _, m := range re.FindAllStringSubmatch(text, -1) {
		all = append(all, m[1])
	}
	return all
}

func (p onCall) shell(script string) *exec.Cmd {
	cmd := exec.CommandContext(p.t.Context(), "bash", "-ec", `PATH="$BUILT:$PATH"`+"\n"+script)
	cmd.Dir, cmd.Env = p.t.TempDir(), append(slices.Clone(p.env), "BUILT="+filepath.Dir(terraform.Built(p.t)))
	return cmd
}

// requireOutput repeats commands until they succeed and print the texts.
func (p onCall) requireOutput(commands []string, texts ...string) {
	p.t.Helper()
	script := strings.Join(commands, "\n")
	wait.Within(p.t, time.Minute, "the commands print "+strings.Join(texts, " and "), func() bool {
		out, err := p.shell(script).CombinedOutput()
		ok := err == nil && !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(string(out), text) })
		if !ok {
			p.t.Logf("%.200s\n%v:\n%s", script, err, terraform.Tail(string(out), 40))
		}
		return ok
	})
}

// openConsole runs the command, and reads a key in a browser. The cluster denies that to a request without a token.
func (p onCall) openConsole(command string) {
	t := p.t
	t.Helper()
	cmd := p.shell("exec " + command)
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	defer func() {
		must(t, cmd.Process.Signal(os.Interrupt))
		must(t, cmd.Wait())
	}()
	link, err := bufio.NewReader(out).ReadString('\n')
	must(t, err)
	origin, _, _ := strings.Cut(link, "/ui")

	home := t.TempDir()
	options := append(slices.Clone(chromedp.DefaultExecAllocatorOptions[:]), chromedp.NoSandbox, chromedp.UserDataDir(filepath.Join(home, "profile")),
		chromedp.Env("TMPDIR="+home, "HOME="+home, "XDG_CONFIG_HOME="+home, "XDG_CACHE_HOME="+home))
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	browser, quit := chromedp.NewExecAllocator(ctx, options...)
	defer quit()
	first, closeFirst := chromedp.NewContext(browser)
	defer closeFirst()
	requirePage := func(tab context.Context, url, text string) {
		t.Helper()
		must(t, chromedp.Do(tab))
		_, err := chromedp.Run(tab, chromedp.Navigate(url))
		must(t, err)
		wait.Within(t, time.Minute, url+" shows "+text, func() bool {
			shown, err := chromedp.Run(tab, chromedp.Evaluate[string]("document.body.innerText"))
			must(t, err)
			return strings.Contains(strings.ToLower(shown), text)
		})
	}
	requirePage(first, strings.TrimSpace(link), "healthy")
	second, closeSecond := chromedp.NewContext(first)
	defer closeSecond()
	requirePage(second, origin+"/ui#/keys", "team-a/")

	request, err := http.NewRequestWithContext(ctx, http.MethodGet, origin+"/v1/kv/stalled", nil)
	must(t, err)
	resp, err := http.DefaultClient.Do(request)
	must(t, err)
	must(t, resp.Body.Close())
	if resp.StatusCode != http.StatusLocked {
		t.Errorf("a request of another program gets status %d", resp.StatusCode)
	}
}
