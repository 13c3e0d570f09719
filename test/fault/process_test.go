// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build programs && long

package fault

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/drill/stall"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/chance"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/faultdisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/harness"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/judge"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/netns"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/workload"
)

// engines is a cluster of processes with TLS, default-deny ACLs and a client node. As root, each node has its own file
// systems and network namespace. Otherwise the nodes use directories and loopback addresses.
type engines struct {
	*judge.Journal
	partitions []string
	dir        string
	all        []*engine         // the servers, then the client node
	released   string            // the binary that the cluster has yet to be upgraded from, or empty
	scheduled  *schedule.Cluster // nil unless it follows a schedule
	tls        *tls.Config
	thawer     *stall.Thawer              // nil without root
	network    *netns.Network             // nil without root
	devices    map[string]*faultdisk.Disk // by mount point; empty without root or FUSE

	load       atomic.Pointer[workload.Run] // nil between histories
	stuck      atomic.Bool                  // a wait has timed out
	background sync.WaitGroup               // background work of faults
}

// engine is one node. Its process is restarted when it exits, as a host agent would do.
type engine struct {
	in         *engines
	name, host string
	data, side string      // directories of its disks
	config     string      // its configuration file
	log        string      // its log file
	namespace  *netns.Host // nil without root

	api *api.Client

	mu struct {
		sync.Mutex
		options  engineOptions
		process  *harness.Process // nil while not running
		killed   bool             // by a fault
		down     int              // number of faults that keep it down
		paused   int
		lastExit string          // its error, unless a fault has ended the last process
		damaged  baddisk.Damages // until the server has recovered
		sick     int             // number of active disk faults
		well     time.Time       // when a disk fault last started or ended
		changed  chan struct{}
	}
}

const (
	diskMB = 1024
	// The mount points of a node are named like its configuration file.
	dataSuffix = "-data"
	sideSuffix = "-side"
	// hangTime is the time after which a frozen disk is thawed automatically.
	hangTime = 3 * time.Minute
)

// These values match those of the host agent in hostagent/supervise.
const (
	minDelay = 200 * time.Millisecond
	maxDelay = 10 * time.Second
	longRun  = 20 * time.Second
)

// prepare creates the nodes' disks, network and certificates. Call close even if it fails.
func (es *engines) prepare(rnd *rand.Rand, servers int) (err error) {
	if os.Getuid() == 0 {
		if es.thawer, err = stall.Start(holdfast("drill", "-thawer-of-a-drill")); err != nil {
			return err
		}
		if es.network, err = netns.New(servers + 1); err != nil {
			return err
		}
	}
	for i, name := range append([]string{"a", "b", "c", "d", "e"}[:servers], "web") {
		base := filepath.Join(es.dir, name)
		e := &engine{
			in: es, name: name, host: fmt.Sprintf("127.%d.%d.%d", 100+os.Getpid()/250%100, 1+os.Getpid()%250, i+1),
			data: base + dataSuffix, side: base + sideSuffix, config: base + ".json", log: base + ".log",
		}
		if es.network != nil {
			e.namespace, e.host = es.network.Hosts[i], es.network.Hosts[i].Addr.String()
		}
		e.mu.changed, e.mu.options = make(chan struct{}), engineOptions{binary: es.released, boltdb: chance.OneIn(rnd, 3), multiplier: 1}
		if es.scheduled != nil {
			e.mu.options.boltdb = es.scheduled.Backend == baddisk.BoltDB
		}
		es.all = append(es.all, e)
	}
	if err := errors.Join(os.Mkdir(es.backupDir(), 0o700), es.issueCertificates()); err != nil {
		return err
	}
	for _, e := range es.servers() {
		err = errors.Join(err, es.makeDisk(e.data), es.makeDisk(e.side), e.connect())
	}
	return errors.Join(err, es.client().connect())
}

func (es *engines) servers() []*engine { return es.all[:len(es.all)-1] }

func (es *engines) client() *engine { return es.all[len(es.all)-1] }

func (es *engines) makeDisk(point string) error {
	if err := os.Mkdir(point, 0o700); err != nil || es.thawer == nil {
		return err
	}
	if faultdisk.Available() == nil {
		d, err := faultdisk.New(point, faultdisk.Options{Size: diskMB << 20, ImageDir: es.dir})
		if err == nil {
			es.devices[point] = d
		}
		return err
	}
	image := point + ".img"
	if err := os.WriteFile(image, nil, 0o600); err != nil {
		return err
	}
	if err := os.Truncate(image, diskMB<<20); err != nil {
		return err
	}
	if err := tool("mkfs.ext4", "-q", "-F", "-m", "0", image); err != nil {
		return err
	}
	return tool("mount", "-o", "loop", image, point)
}

func tool(name string, args ...string) error {
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", name, err, out)
	}
	return nil
}

func (es *engines) close() (err error) {
	if es.network != nil {
		es.network.Close()
	}
	if es.thawer != nil {
		err = es.thawer.Close()
	}
	for _, d := range es.devices {
		err = errors.Join(err, d.Close())
	}
	return err
}

func (es *engines) names() (names []string) {
	for _, e := range es.servers() {
		names = append(names, e.name)
	}
	return names
}

func (es *engines) named(name string) *engine {
	for _, e := range es.all {
		if e.name == name {
			return e
		}
	}
	panic("no engine " + name)
}

// endpoints returns the nodes that the workload uses.
func (es *engines) endpoints() (nodes []workload.Node) {
	for _, e := range es.all {
		n := workload.Node{Name: e.name, Client: e == es.client(), API: e.endpoint()}
		if n.Client {
			n.DNS = net.JoinHostPort(e.dnsHost(), strconv.Itoa(dnsPort))
		}
		nodes = append(nodes, n)
	}
	return nodes
}

// supervise runs the engine and restarts it after every exit, until ctx is done.
func (e *engine) supervise(ctx context.Context) {
	delay := minDelay
	for e.awaitStartAllowed(ctx) {
		began := time.Now()
		err := e.run(ctx)
		e.mu.Lock()
		killed, sick := e.mu.killed, e.mu.sick > 0 || time.Since(e.mu.well) < time.Minute
		e.mu.process, e.mu.killed = nil, false
		e.mu.lastExit = ""
		if !killed {
			_, e.mu.lastExit, _ = strings.Cut(e.logTail(), "\nError: ")
		}
		named := e.mu.damaged.NamedIn(e.logTail())
		e.mu.Unlock()
		switch {
		case ctx.Err() != nil:
			return
		case killed:
		case named != nil:
			e.in.Note("%s: the engine exited: %v: %s", e.name, err, e.logTail())
			e.in.Count("exits that name a damaged file")
			if err := named.Restore(); err != nil {
				e.in.Fail("%s: %v", e.name, err)
			}
		case sick:
			e.in.Note("%s: the engine exited: %v: %s", e.name, err, e.logTail())
			e.in.Count("engines that exited")
		default:
			e.in.Fail("the engine of %s exited without a disk fault: %v: %s", e.name, err, e.logTail())
		}
		if killed || time.Since(began) > longRun {
			delay = minDelay
		}
		select {
		case <-time.After(delay):
		case <-ctx.Done():
		}
		delay = min(2*delay, maxDelay)
	}
}

func (e *engine) awaitStartAllowed(ctx context.Context) bool {
	for ctx.Err() == nil {
		e.mu.Lock()
		down, changed := e.mu.down, e.mu.changed
		e.mu.Unlock()
		if down == 0 {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return false
}

// run runs one engine process until it exits. The process is killed if the test binary exits.
func (e *engine) run(ctx context.Context) error {
	if load := e.in.load.Load(); load != nil {
		if e.isDamaged() { // it may set its data aside
			load.Wiped(e.name)
		}
		load.Restarted(e.name)
	}
	p, err := e.start()
	if err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, func() { e.signal(syscall.SIGKILL) })
	defer stop()
	return p.Wait()
}

func (e *engine) start() (*harness.Process, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	o := e.mu.options
	program := harness.Holdfast(holdfast())
	if o.binary != "" {
		program = harness.Holdfast{o.binary}
	}
	argv, err := program.Configure(e.config, e.configuration(o))
	if err != nil {
		return nil, err
	}
	how := harness.Options{Log: e.log, Append: true, Dir: "/"}
	if e.namespace != nil {
		how.Enter = e.namespace.Do
	}
	p, err := harness.Start(argv, how)
	if err != nil {
		return nil, err
	}
	e.in.Note("%s: started with %+v", e.name, o)
	e.mu.process = p
	if e.mu.paused > 0 {
		p.Signal(syscall.SIGSTOP)
	}
	return p, nil
}

// current returns the node's process, or nil.
func (e *engine) current() *harness.Process {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.mu.process
}

// install restarts the node with a binary. It returns once the previous process has exited.
func (e *engine) install(binary string) {
	e.reconfigure(func(o *engineOptions) { o.binary = binary })
	previous := e.current()
	e.signal(syscall.SIGTERM)
	if previous != nil && !poll(processConvergeTime, func() bool { return e.current() != previous }) {
		e.in.Fail("%s does not exit on SIGTERM", e.name)
	}
}

var crash = regexp.MustCompile(`(?m)^(panic|fatal error): (.*\n){1,20}`)

// judgeLog reports a crash, which no fault excuses.
func (e *engine) judgeLog() {
	b, err := os.ReadFile(e.log)
	if err != nil {
		e.in.Fail("%v", err)
	} else if trace := crash.Find(b); trace != nil {
		e.in.Fail("%s crashed: %s", e.name, trace)
	}
}

// logTail returns the tail of the engine's log.
func (e *engine) logTail() string {
	b, err := os.ReadFile(e.log)
	if err != nil {
		return err.Error()
	}
	return string(b[max(0, len(b)-1500):])
}

// signal sends a signal to the process, if there is one.
func (e *engine) signal(s syscall.Signal) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.mu.process == nil {
		return
	}
	if s == syscall.SIGKILL || s == syscall.SIGTERM || s == syscall.SIGINT {
		e.mu.killed = true
	}
	e.mu.process.Signal(s)
}

// addDownFaults adds down to the number of faults that keep the engine down.
func (e *engine) addDownFaults(down int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.mu.down += down
	close(e.mu.changed)
	e.mu.changed = make(chan struct{})
}

// addDiskFaults adjusts the number of active disk faults: 1 when a fault starts, and -1 when it ends.
func (e *engine) addDiskFaults(by int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.mu.sick += by
	e.mu.well = time.Now()
}

// pause suspends the process, and any process that starts before end is called.
func (e *engine) pause() (end func()) {
	change := func(by int, when int, s syscall.Signal) {
		e.mu.Lock()
		e.mu.paused += by
		now := e.mu.paused
		e.mu.Unlock()
		if now == when {
			e.signal(s)
		}
	}
	resumed := e.in.load.Load().Paused(e.name)
	change(1, 1, syscall.SIGSTOP)
	return func() {
		change(-1, 0, syscall.SIGCONT)
		resumed()
	}
}

// hang freezes the file systems at points. One that is already frozen is skipped, and is thawed by the fault that froze
// it.
func (e *engine) hang(points ...string) (end func()) {
	var hangs []*stall.Hang
	for _, p := range points {
		dir, err := os.Open(p)
		if err != nil {
			e.in.Fail("%s: %v", e.name, err)
			continue
		}
		h, err := e.in.thawer.Hang(context.Background(), dir, hangTime)
		_ = dir.Close() // opened read-only
		if err == nil {
			hangs = append(hangs, h)
		} else if !errors.Is(err, stall.ErrFrozen) {
			e.in.Fail("%s: %v", e.name, err)
		}
	}
	e.addDiskFaults(1)
	return func() {
		for _, h := range hangs {
			if err := h.Release(); err != nil {
				e.in.Fail("%s: %v", e.name, err)
			}
		}
		e.addDiskFaults(-1)
	}
}
