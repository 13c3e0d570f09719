// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package upload

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

// files describes a tree by name: "MODE CONTENT" for a file, "MODE/" for a directory, and "-> TARGET" for a link.
type files map[string]string

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (f files) write(t testing.TB, dir string) {
	t.Helper()
	for name, text := range f {
		at := filepath.Join(dir, name)
		must(t, MakeDirs(filepath.Dir(at)))
		var mode fs.FileMode
		_, _ = fmt.Sscanf(text, "%o", &mode) // a link has none
		_, content, _ := strings.Cut(text, " ")
		switch {
		case strings.HasPrefix(text, "->"):
			must(t, errors.Join(os.RemoveAll(at), os.Symlink(content, at)))
		case len(text) == 4 && text[3] == '/':
			must(t, errors.Join(MakeDirs(at), os.Chmod(at, mode)))
		default:
			must(t, errors.Join(os.WriteFile(at, []byte(content), mode), os.Chmod(at, mode)))
		}
	}
}

func filesIn(t *testing.T, dir string) files {
	t.Helper()
	all := files{}
	must(t, filepath.Walk(dir, func(at string, info fs.FileInfo, err error) error {
		name := strings.TrimPrefix(at, dir+"/")
		switch {
		case err != nil || at == dir:
		case info.IsDir():
			all[name] = fmt.Sprintf("%o/", uint32(info.Mode().Perm()))
		case info.Mode().IsRegular():
			var b []byte
			b, err = os.ReadFile(at)
			all[name] = fmt.Sprintf("%o %s", uint32(info.Mode().Perm()), b)
		default:
			all[name], err = os.Readlink(at)
			all[name] = "-> " + all[name]
		}
		return err
	}))
	return all
}

// A rig is a local directory, and a machine with a destination.
type rig struct {
	t             *testing.T
	local, remote string
	inbox         Inbox
	owner         Owner
	last          Placement
}

func newRig(t *testing.T, local, remote files) *rig {
	dir := t.TempDir()
	r := &rig{t: t, local: dir + "/local", remote: dir + "/remote", inbox: Inbox(dir + "/inbox"), owner: Owner{os.Geteuid(), os.Getegid()}}
	must(t, errors.Join(MakeDirs(r.local), MakeDirs(r.remote)))
	local.write(t, r.local)
	remote.write(t, r.remote)
	return r
}

func (r *rig) step(source, path, mode string) agentapi.Step {
	return agentapi.Step{Name: "s", File: &agentapi.FileStep{Source: r.local + "/" + source, Path: r.remote + path, Mode: mode}}
}

func (r *rig) read(s agentapi.Step) *Source {
	r.t.Helper()
	source, err := Read(r.t.Context(), s)
	must(r.t, err)
	return source
}

func (r *rig) receiver(s agentapi.Step) Receiver {
	return func(ctx context.Context, stream io.Reader, size int64) ([]int, error) {
		return r.inbox.Receive(ctx, io.LimitReader(stream, size), Destination{Path: s.File.Path, Last: r.last})
	}
}

// send returns the report of what was sent.
func (r *rig) send(s agentapi.Step, source *Source) (sent string) {
	r.t.Helper()
	must(r.t, source.Send(r.t.Context(), r.receiver(s), func(text string) { sent, _, _ = strings.Cut(text, ",") }))
	return sent
}

func (r *rig) place(s agentapi.Step, source *Source) error {
	err := r.inbox.Place(r.t.Context(), source.Sum, Destination{Path: s.File.Path, Last: r.last}, r.owner, func(p Placement) error {
		r.last = p
		return nil
	})
	if err != nil {
		return err
	}
	return os.RemoveAll(string(r.inbox))
}

func (r *rig) upload(s agentapi.Step) (sent string) {
	r.t.Helper()
	source := r.read(s)
	sent = r.send(s, source)
	must(r.t, r.place(s, source))
	if drift := r.drift(); drift != "" {
		r.t.Errorf("drift after the upload: %s", drift)
	}
	return sent
}

func (r *rig) drift() string {
	r.t.Helper()
	drift, _, err := r.last.Drift(r.t.Context())
	must(r.t, err)
	return strings.ReplaceAll(drift, r.remote, "")
}

func (r *rig) expect(want files) {
	r.t.Helper()
	if diff := cmp.Diff(want, filesIn(r.t, r.remote)); diff != "" {
		r.t.Errorf("the destination (-want +got):\n%s", diff)
	}
}

func TestDestinations(t *testing.T) {
	app := files{"app/bin": "755 \x00\xff", "app/sub/conf": "644 c"}
	for name, tc := range map[string]struct {
		local, remote, want files
		source, path, mode  string
	}{
		"a file":                  {local: app, source: "app/bin", path: "/opt/x", want: files{"opt": "755/", "opt/x": "755 \x00\xff"}},
		"a file into a directory": {local: app, source: "app/bin", path: "/opt/", want: files{"opt": "755/", "opt/bin": "755 \x00\xff"}},
		"a directory":             {local: app, source: "app/sub", path: "/opt", want: files{"opt": "755/", "opt/sub": "755/", "opt/sub/conf": "644 c"}},
		"its content":             {local: app, source: "app/sub/", path: "/opt", want: files{"opt": "755/", "opt/conf": "644 c"}},
		"its content, by a dot":   {local: app, source: "app/sub/.", path: "/opt/", want: files{"opt": "755/", "opt/conf": "644 c"}},
		"empty and equal files": {local: files{"d/a": "644 ", "d/b": "600 ", "d/c": "644 x", "d/d": "755 x", "d/e": "755/"}, source: "d/", path: "/",
			want: files{"a": "644 ", "b": "600 ", "c": "644 x", "d": "755 x", "e": "755/"}},
		"what is private stays so": {local: files{"d": "750/", "d/key": "640 k", "d/run": "750 r", "d/open": "664 o"}, source: "d/", path: "/d",
			want: files{"d": "700/", "d/key": "600 k", "d/run": "700 r", "d/open": "644 o"}},
		"a mode": {local: app, source: "app", path: "/", mode: "0640",
			want: files{"app": "750/", "app/bin": "640 \x00\xff", "app/sub": "750/", "app/sub/conf": "640 c"}},
		"a mode without the owner's write permission, and beyond the umask": {local: app, source: "app/bin", path: "/bin", mode: "0466", want: files{"bin": "466 \x00\xff"}},
		"existing directories and other files stay": {local: app, remote: files{"tmp": "777/", "tmp/sub": "711/", "tmp/other": "600 o", "tmp/bin": "600 old"}, source: "app/", path: "/tmp",
			want: files{"tmp": "777/", "tmp/sub": "711/", "tmp/other": "600 o", "tmp/bin": "755 \x00\xff", "tmp/sub/conf": "644 c"}},
		"links": {local: files{"d/a": "644 a", "d/in": "-> a", "d/abs": "-> /etc/none", "d/out": "-> ../shared", "shared": "644 s", "top": "-> d"}, source: "top", path: "/",
			want: files{"top": "755/", "top/a": "644 a", "top/in": "-> a", "top/abs": "-> /etc/none", "top/out": "644 s"}},
		"a link in place of a file is replaced": {local: app, remote: files{"bin": "-> other", "other": "644 o"}, source: "app/bin", path: "/bin",
			want: files{"bin": "755 \x00\xff", "other": "644 o"}},
		"a link to a directory below is followed": {local: files{"root/lib/x": "644 x"}, remote: files{"lib": "-> usr/lib", "usr/lib": "755/"}, source: "root/", path: "/",
			want: files{"lib": "-> usr/lib", "usr": "755/", "usr/lib": "755/", "usr/lib/x": "644 x"}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, tc.local, tc.remote)
			s := r.step(tc.source, tc.path, tc.mode)
			for _, first := range []bool{true, false} {
				if sent := r.upload(s); (sent != "") != first {
					t.Errorf("first: %v, sent: %q", first, sent)
				}
				r.expect(tc.want)
			}
		})
	}
}

func TestRefusedDestinations(t *testing.T) {
	for name, tc := range map[string]struct {
		remote             files
		source, path, says string
	}{
		"a directory in place of the file": {files{"opt": "755/"}, "d/sub/f", "/opt", "end the path with a slash"},
		"a file in place of a directory":   {files{"sub": "644 mine"}, "d/", "/", "is not a directory"},
		"a link that leads up":             {files{"home": "755/", "home/sub": "-> ../etc", "etc": "755/"}, "d/", "/home", "leaves its own directory"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, files{"d/sub/f": "644 f"}, tc.remote)
			s := r.step(tc.source, tc.path, "")
			source := r.read(s)
			r.send(s, source)
			if err := r.place(s, source); err == nil || !strings.Contains(err.Error(), tc.says) {
				t.Errorf("got %v, want %q", err, tc.says)
			}
			r.expect(tc.remote)
		})
	}
}

func TestPipeInPlaceOfDirectory(t *testing.T) {
	r := newRig(t, files{"d/f": "644 f"}, nil)
	r.upload(r.step("d", "/", ""))
	must(t, errors.Join(os.RemoveAll(r.remote+"/d"), syscall.Mkfifo(r.remote+"/d", 0o600)))
	r.upload(r.step("d", "/", ""))
	r.expect(files{"d": "755/", "d/f": "644 f"})
}

func TestLinksInThePath(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("requires root to change owners")
	}
	for _, path := range []string{"/conf", "/conf/below"} {
		for _, tc := range []struct {
			link, target int
			followed     bool
		}{{0, 0, true}, {0, 1, true}, {1, 1, true}, {1, 0, false}, {1, 2, false}} {
			r := newRig(t, files{"f": "644 f"}, files{"other/below": "755/"})
			s := r.step("", path, "")
			r.upload(s)
			conf, other := r.remote+"/conf", r.remote+"/other"
			must(t, errors.Join(os.RemoveAll(conf), os.Symlink(other, conf), os.Lchown(conf, tc.link, 0), os.Chown(other, tc.target, 0)))
			before, source := filesIn(t, r.remote), r.read(s)
			r.send(s, source)
			if err := r.place(s, source); (err == nil) != tc.followed {
				t.Errorf("%s, %+v: %v", path, tc, err)
			}
			if !tc.followed {
				r.expect(before)
			}
		}
	}
}

func TestDirectoriesOfAFailedAttempt(t *testing.T) {
	r := newRig(t, files{"a/f": "644 f", "z": "644 z"}, files{"z": "755/"})
	s := r.step("", "/", "")
	source := r.read(s)
	r.send(s, source)
	if err := r.place(s, source); err == nil || !strings.Contains(err.Error(), "Delete it there") {
		t.Fatal(err)
	}
	must(t, os.Remove(r.remote+"/z"))
	r.upload(r.step("", "/", "0640"))
	r.expect(files{"a": "750/", "a/f": "640 f", "z": "640 z"})
}

func TestRefusedSources(t *testing.T) {
	r := newRig(t, files{"up/out": "-> ..", "name/\xff": "644 x", "dangling/out": "-> ../none", "pipe": "755/", "root/terraform.tfstate": "644 {}"}, nil)
	must(t, syscall.Mkfifo(r.local+"/pipe/p", 0o600))
	for source, says := range map[string]string{"none": "no such file", "up": "leaves the source", "dangling": "leaves the source", "name": "not UTF-8", "pipe": "not a regular file", "root": "Terraform's state"} {
		if _, err := Read(t.Context(), r.step(source, "/", "")); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%s: got %v, want %q", source, err, says)
		}
	}
}

// A change of the sum would rebuild every image, so it must not depend on the version, the checkout or its umask.
func TestSum(t *testing.T) {
	const want = "holdfast-upload 1 00000110\n" + ".\x00directory\x00755\x000\x00\x00" +
		"a\x00file\x00755\x001\x00ca978112ca1bbdcafac231b39a23dc4da786eff8147c4e72b9807785afee48bb\x00" + "l\x00link\x000\x000\x00a\x00"
	for _, local := range []files{{"d": "755/", "d/a": "755 a", "d/l": "-> a"}, {"d": "775/", "d/a": "775 a", "d/l": "-> a"}} {
		r := newRig(t, local, nil)
		if got := r.read(r.step("d/", "/", "")).encoded; string(got) != want {
			t.Errorf("got %q", got)
		}
	}
}

func TestDriftIsRepaired(t *testing.T) {
	local := files{"d": "755/", "d/a": "644 aaa", "d/sub": "755/", "d/sub/b": "644 b", "d/l": "-> a"}
	for name, tc := range map[string]struct {
		change      files
		remove      string
		drift, sent string
	}{
		"the same content again": {change: files{"d/a": "644 aaa"}},
		"content of equal size":  {change: files{"d/a": "644 abc"}, drift: `"/d/a": content`, sent: "upload 1 file"},
		"a mode":                 {change: files{"d/a": "666 aaa"}, drift: `"/d/a": mode 0666 instead of 0644`},
		"a directory's mode":     {change: files{"d/sub": "777/"}, drift: `"/d/sub": mode 0777 instead of 0755`},
		"a link":                 {change: files{"d/l": "-> sub"}, drift: `"/d/l": content`},
		"a directory is a link":  {change: files{"d/sub": "-> /"}, drift: `"/d/sub": a link instead of a directory, and 1 more`, sent: "upload 1 file"},
		"all is gone":            {remove: "d", drift: `"/d": it is missing, and 4 more`, sent: "upload 2 files"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, local, nil)
			s := r.step("d", "/", "")
			r.upload(s)
			tc.change.write(t, r.remote)
			if tc.remove != "" {
				must(t, os.RemoveAll(filepath.Join(r.remote, tc.remove)))
			}
			if drift := r.drift(); drift != tc.drift {
				t.Errorf("drift: got %q, want %q", drift, tc.drift)
			}
			if sent := r.upload(s); sent != tc.sent {
				t.Errorf("sent: got %q, want %q", sent, tc.sent)
			}
			r.expect(local)
		})
	}
}

// Whatever is edited on either side, an upload makes the destination contain the source, and sends only what it lacks.
func TestRandomEdits(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	edits := func() files {
		f := files{}
		for range 3 {
			f[fmt.Sprintf("d%d/e%d/f%d", random.IntN(2), random.IntN(2), random.IntN(2))] = fmt.Sprintf("%s %d", []string{"644", "755", "600"}[random.IntN(3)], random.IntN(4))
		}
		return f
	}
	r := newRig(t, nil, nil)
	for range 8 {
		edits().write(t, r.local)
		edits().write(t, r.remote)
		local, want := filesIn(t, r.local), filesIn(t, r.remote)
		lacks := map[string]bool{}
		for name, text := range local {
			if had := want[name] + "     "; text[3] != '/' && had[4] != text[4] {
				lacks[text[4:]] = true
			}
		}
		maps.Copy(want, local)
		count := 0
		_, _ = fmt.Sscanf(r.upload(r.step("", "/", "")), "upload %d", &count) // nothing may have been sent
		if count != len(lacks) {
			t.Errorf("%d files were sent, and %d are needed", count, len(lacks))
		}
		r.expect(want)
	}
}

func TestChangedSource(t *testing.T) {
	r := newRig(t, files{"f": "644 one"}, files{"f": "644 old"})
	s := r.step("f", "/f", "")
	source := r.read(s)
	s.SHA256 = source.Sum
	for content, says := range map[string]string{"two": "changed since it was hashed", "o": "is shorter"} {
		files{"f": "644 " + content}.write(t, r.local)
		if _, err := Read(t.Context(), s); !errors.Is(err, ErrChanged) {
			t.Errorf("reading %q: %v", content, err)
		}
		if err := source.Send(t.Context(), r.receiver(s), func(string) {}); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("sending %q: %v", content, err)
		}
		if err := r.place(s, source); !errors.Is(err, ErrNotUploaded) {
			t.Errorf("placing %q: %v", content, err)
		}
		r.expect(files{"f": "644 old"})
	}
}

func TestInterruptedTransfer(t *testing.T) {
	local := files{"a": "644 first", "b": "644 second"}
	r := newRig(t, local, nil)
	s := r.step("", "/", "")
	cut := func(ctx context.Context, stream io.Reader, size int64) ([]int, error) {
		return r.receiver(s)(ctx, stream, size-1)
	}
	if err := r.read(s).SendAll(t.Context(), cut, func(string) {}); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Fatal(err)
	}
	if sent := r.upload(s); sent != "upload 1 file" {
		t.Errorf("the second transfer: %q", sent)
	}
	r.expect(local)
}

func TestOwner(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("requires root to change owners")
	}
	r := newRig(t, files{"d/f": "644 f", "d/l": "-> f"}, nil)
	for _, r.owner = range []Owner{{1, 2}, {3, 4}} {
		r.upload(r.step("d", "/", ""))
		for _, s := range r.last.Entries {
			if (Owner{s.UID, s.GID}) != r.owner {
				t.Errorf("%s belongs to %d:%d, want %v", s.Name, s.UID, s.GID, r.owner)
			}
		}
	}
}

func TestOtherFileSystem(t *testing.T) {
	r := newRig(t, files{"a": "755 new", "b": "600 b"}, nil)
	dir, err := os.MkdirTemp("/dev/shm", "holdfast-test-") //nolint:usetesting // it must be on another file system
	if err != nil {
		t.Skip("requires /dev/shm: ", err)
	}
	t.Cleanup(func() { must(t, os.RemoveAll(dir)) })
	r.remote = dir
	files{"a": "644 old"}.write(t, dir)
	r.upload(r.step("", "/", ""))
	r.expect(files{"a": "755 new", "b": "600 b"})
}

func TestMemoryDoesNotGrow(t *testing.T) {
	const size = 32 << 20
	r := newRig(t, files{"f": "644 "}, nil)
	must(t, os.Truncate(r.local+"/f", size))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	r.upload(r.step("f", "/f", ""))
	runtime.ReadMemStats(&after)
	if allocated := after.TotalAlloc - before.TotalAlloc; allocated > size/8 {
		t.Errorf("%d bytes were allocated", allocated)
	}
}

// A manifest that is accepted names nothing outside the destination, and nothing below a link.
func FuzzManifest(f *testing.F) {
	sum := sumOf(nil)
	for _, m := range []Manifest{
		{{Name: ".", Kind: Directory}, {Name: "d", Kind: Directory}, {Name: "d/f", Kind: File, Content: sum}, {Name: "l", Kind: Link, Content: "d"}},
		{{Name: "../f", Kind: File, Content: sum}},
		{{Name: "f", Kind: File, Content: "../f"}},
		{{Name: "l", Kind: Link, Content: "/"}, {Name: "l/f", Kind: File, Content: sum}},
		{{Name: ".", Kind: File, Content: sum}, {Name: "f", Kind: File, Content: sum}},
	} {
		f.Add(string(m.encode()[headerSize:]))
	}
	f.Fuzz(func(t *testing.T, text string) {
		m, err := decodeEntries(text)
		if err != nil {
			return
		}
		for _, e := range m {
			if !filepath.IsLocal(e.Name) || (e.Kind == File && !IsSum(e.Content)) {
				t.Errorf("accepted %+v", e)
			}
			for _, above := range m {
				if above.Kind != Directory && above != e && (above.Name == "." || strings.HasPrefix(e.Name, above.Name+"/")) {
					t.Errorf("accepted %+v below %+v", e, above)
				}
			}
		}
		again, _, err := readManifest(bytes.NewReader(m.encode()))
		if diff := cmp.Diff(m, again); err != nil || diff != "" {
			t.Error(err, diff)
		}
	})
}
