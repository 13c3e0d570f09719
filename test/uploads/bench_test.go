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
	"runtime/debug"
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

var (
	withHoldfast = tool{"holdfast", func(b *testing.B, all []*machine, local, name string) error {
		source := read(b, local)
		return onAll(all, func(m *machine) error { return m.apply(b.Context(), m.Port, source, filepath.Join(m.Dir, name)) })
	}}
	withSCP = tool{"scp", withOpenSSH(`scp -q -r -F "$CONFIG" "$FROM" "machine:$TO"`)}
	withTar = tool{"tar", withOpenSSH(`tar -c -C "$FROM" . | ssh -F "$CONFIG" machine "mkdir '$TO' && tar -x -C '$TO'"`)}
)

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
//
// Holdfast returns once its copies are durable, and its peers do not sync. Each time is therefore also measured up to the
// end of a sync, and each ratio divides Holdfast's median by the peer's. Every upload is first measured at a tenth of its
// size, which shows how the memory grows.
func BenchmarkUpload(b *testing.B) {
	out := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(out, "\nupload\ttool\tseconds\tratio\tuntil durable\tratio\tpeak memory")
	if *largeSize > 0 {
		compare(b, out, 1, *largeSize/10, withSCP, withTar)
		compare(b, out, 1, *largeSize, withSCP, withTar)
	}
	if *fileCount > 0 { // scp waits for several round trips per file, and takes many times as long as tar
		compare(b, out, max(*fileCount/10, 1), *fileSize, withTar)
		compare(b, out, *fileCount, *fileSize, withTar)
	}
	must(b, out.Flush())
}

// A timing has the seconds of a tool's runs: until it has returned, and until its copies are durable.
type timing struct{ returned, durable []float64 }

// compare measures Holdfast and its peers with count files of a size, on new machines.
func compare(b *testing.B, out *tabwriter.Writer, count int, size int64, peers ...tool) {
	var all []*machine
	for range *machineCount {
		m := newMachine(b)
		defer m.agent.Stop()
		m.configureOpenSSH(b)
		all = append(all, m)
	}
	local := filepath.Join(b.TempDir(), "local")
	generate(b, local, count, size)
	want := read(b, local).Sum
	tools := append([]tool{withHoldfast}, peers...)
	timings := make([]timing, len(tools))
	debug.FreeOSMemory()
	must(b, os.WriteFile("/proc/self/clear_refs", []byte("5"), 0)) // resets the peak
	must(b, all[0].agent.ResetPeak())
	idle := all[0].agent.Peak()
	for run := range *runs {
		for i, t := range tools {
			name := fmt.Sprintf("%s-%d", t.name, run)
			syncFileSystem(b, local)
			start := time.Now()
			must(b, t.copy(b, all, local, name))
			timings[i].returned = append(timings[i].returned, time.Since(start).Seconds())
			syncFileSystem(b, local)
			timings[i].durable = append(timings[i].durable, time.Since(start).Seconds())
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
	what, ours := fmt.Sprintf("%d × %d bytes", count, size), timings[0]
	fmt.Fprintf(out, "%s\t%s\t%s\t\t%s\t\tsender %d MiB, agent %d MiB (%d MiB before)\n",
		what, withHoldfast.name, spread(ours.returned), spread(ours.durable), ownPeak(b)>>20, all[0].agent.Peak()>>20, idle>>20)
	for i, peer := range timings[1:] {
		fmt.Fprintf(out, "%s\t%s\t%s\t%.2f\t%s\t%.2f\t\n", what, peers[i].name,
			spread(peer.returned), median(ours.returned)/median(peer.returned), spread(peer.durable), median(ours.durable)/median(peer.durable))
	}
}

func syncFileSystem(b *testing.B, dir string) {
	d, err := os.Open(dir)
	must(b, err)
	must(b, errors.Join(unix.Syncfs(int(d.Fd())), d.Close()))
}

func median(seconds []float64) float64 { return slices.Sorted(slices.Values(seconds))[len(seconds)/2] }

// spread formats the median and the range.
func spread(seconds []float64) string {
	return fmt.Sprintf("%.2f (%.2f–%.2f)", median(seconds), slices.Min(seconds), slices.Max(seconds))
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
