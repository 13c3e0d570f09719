// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package uploads

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"
	"time"

	"golang.org/x/sys/unix"
)

var (
	machineCount = flag.Int("machines", 3, "number of machines that receive each upload concurrently")
	largeSize    = flag.Int64("large-size", 1_000_000_000, "`bytes` of the large file; 0 skips it")
	fileCount    = flag.Int("files", 10_000, "number of files in the directory; 0 skips it")
	fileSize     = flag.Int64("file-size", 4096, "`bytes` of each file in the directory")
	runs         = flag.Int("runs", 3, "runs of each tool, which take turns")
)

// A tool copies the content of the directory local to each machine's directory of that name.
type tool struct {
	name string
	copy func(b *testing.B, all []*machine, local, name string) error
}

var tools = []tool{
	{"holdfast", func(b *testing.B, all []*machine, local, name string) error {
		source := read(b, local)
		return onAll(all, func(m *machine) error { return m.apply(b.Context(), m.Port, source, filepath.Join(m.Dir, name)) })
	}},
	{"scp", withOpenSSH(`scp -q -r -F "$CONFIG" "$FROM" "machine:$TO"`)},
	{"tar", withOpenSSH(`tar -c -C "$FROM" . | ssh -F "$CONFIG" machine "mkdir '$TO' && tar -x -C '$TO'"`)},
}

func withOpenSSH(script string) func(*testing.B, []*machine, string, string) error {
	return func(b *testing.B, all []*machine, local, name string) error {
		return onAll(all, func(m *machine) error { return m.run(b.Context(), script, local, filepath.Join(m.Dir, name)) })
	}
}

func (m *machine) run(ctx context.Context, script, from, to string) error {
	cmd := exec.CommandContext(ctx, "sh", "-ec", script)
	cmd.Env = append(os.Environ(), "CONFIG="+filepath.Join(m.Dir, "ssh_config"), "FROM="+from, "TO="+to)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

// configureOpenSSH writes a configuration that leaves ciphers and compression at their defaults.
func (m *machine) configureOpenSSH(b *testing.B) {
	m.Write(b, "ssh_config", fmt.Sprintf("HostName 127.0.0.1\nPort %d\nUser %s\nBatchMode yes\nIdentitiesOnly yes\nIdentityAgent none\nIdentityFile %q\nUserKnownHostsFile %q\n",
		m.Port, m.User, m.Write(b, "id", string(m.Key.PEM)), m.Write(b, "known_hosts", fmt.Sprintf("[127.0.0.1]:%d %s\n", m.Port, m.HostKeys[0].Line()))))
}

func onAll(all []*machine, do func(*machine) error) error {
	errs := make([]error, len(all))
	var wg sync.WaitGroup
	for i, m := range all {
		wg.Go(func() { errs[i] = do(m) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// BenchmarkUpload prints a table. Run it with -benchtime 1x.
func BenchmarkUpload(b *testing.B) {
	var all []*machine
	for range *machineCount {
		m := newMachine(b)
		m.configureOpenSSH(b)
		all = append(all, m)
	}
	out := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(out, "\nupload\ttool\tseconds\tuntil durable\tpeak memory")
	if *largeSize > 0 {
		compare(b, out, all, 1, *largeSize)
	}
	if *fileCount > 0 {
		compare(b, out, all, *fileCount, *fileSize)
	}
	must(b, out.Flush())
}

// compare measures each tool with count files of a size, and checks every copy.
func compare(b *testing.B, out *tabwriter.Writer, all []*machine, count int, size int64) {
	local := filepath.Join(b.TempDir(), "local")
	generate(b, local, count, size)
	want := read(b, local).Sum
	returned, durable := map[string][]float64{}, map[string][]float64{}
	must(b, os.WriteFile("/proc/self/clear_refs", []byte("5"), 0)) // resets the peak
	must(b, all[0].agent.ResetPeak())
	for run := range *runs {
		for _, t := range tools {
			name := fmt.Sprintf("%s-%d-%d", t.name, count, run)
			syncFileSystem(b, local)
			start := time.Now()
			must(b, t.copy(b, all, local, name))
			returned[t.name] = append(returned[t.name], time.Since(start).Seconds())
			syncFileSystem(b, local)
			durable[t.name] = append(durable[t.name], time.Since(start).Seconds())
			for _, m := range all {
				if read(b, filepath.Join(m.Dir, name)).Sum != want {
					b.Fatalf("the copy of %s differs", t.name)
				}
				if count == 1 { // ext4 is slow to reuse the inodes of many files that were just deleted
					must(b, os.RemoveAll(filepath.Join(m.Dir, name)))
				}
			}
		}
	}
	memory := map[string]string{"holdfast": fmt.Sprintf("sender %d MiB, agent %d MiB", ownPeak(b)>>20, all[0].agent.Peak()>>20)}
	for _, t := range tools {
		fmt.Fprintf(out, "%d × %d bytes\t%s\t%s\t%s\t%s\n", count, size, t.name, spread(returned[t.name]), spread(durable[t.name]), memory[t.name])
	}
}

func syncFileSystem(b *testing.B, dir string) {
	d, err := os.Open(dir)
	must(b, err)
	must(b, errors.Join(unix.Syncfs(int(d.Fd())), d.Close()))
}

// spread formats the median and the range.
func spread(seconds []float64) string {
	slices.Sort(seconds)
	return fmt.Sprintf("%.2f (%.2f–%.2f)", seconds[len(seconds)/2], seconds[0], seconds[len(seconds)-1])
}

// ownPeak returns the peak resident memory of this process, in bytes.
func ownPeak(b *testing.B) int64 {
	status, err := os.ReadFile("/proc/self/status")
	must(b, err)
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	kibibytes, err := strconv.ParseInt(strings.Fields(rest)[0], 10, 64)
	must(b, err)
	return kibibytes << 10
}
