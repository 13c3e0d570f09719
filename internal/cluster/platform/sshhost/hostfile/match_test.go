// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package hostfile

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh/knownhosts"
)

const key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl"

// TestNames compares host name matching with ssh-keygen -F.
func TestNames(t *testing.T) {
	program, err := exec.LookPath("ssh-keygen")
	if err != nil {
		t.Skip("no ssh-keygen: install openssh-client (scripts/deps.sh) to run this")
	}
	for _, tc := range []struct {
		names string
		host  string
		port  int
		want  bool
	}{
		{"a.example.com", "a.example.com", 22, true},
		{"a.example.com", "A.Example.COM", 22, true},
		{"A.example.com", "a.example.com", 22, true},
		{"a.example.com", "a.example.com", 2222, false},
		{"[a.example.com]:2222", "a.example.com", 2222, true},
		{"[a.example.com]:2222", "a.example.com", 22, false},
		{"[a.example.com]:22", "a.example.com", 22, false},
		{"a,b,c", "c", 22, true},
		{"a,b,c", "d", 22, false},
		{"*.example.com", "a.b.example.com", 22, true},
		{"*.example.com", "example.com", 22, false},
		{"*.example.com", "a.example.com", 2222, false},
		{"*", "a", 2222, true},
		{"10.0.0.?", "10.0.0.1", 22, true},
		{"10.0.0.?", "10.0.0.12", 22, false},
		{"a?*c*", "abxxcx", 22, true},
		{"a*b*c", "axbxbxc", 22, true},
		{"a*b*c", "axbxbx", 22, false},
		{"*,!b", "b", 22, false},
		{"!b,*", "a", 22, true},
		{"!b", "a", 22, false},
		{"2001:db8::1", "2001:db8::1", 22, true},
		{"[2001:db8::1]:2222", "2001:db8::1", 2222, true},
		{knownhosts.HashHostname("a"), "a", 22, true},
		{knownhosts.HashHostname("a"), "b", 22, false},
		{knownhosts.HashHostname("[a]:2222"), "a", 2222, true},
		{"|1|AAAA|BBBB", "a", 22, false},
	} {
		t.Run(fmt.Sprintf("%s of %s:%d", tc.names, tc.host, tc.port), func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "known_hosts")
			if err := os.WriteFile(file, []byte(tc.names+" "+key+"\n"), 0o600); err != nil {
				t.Fatal(err)
			}
			// ssh-keygen takes the name literally, whereas ssh converts it to lower case first.
			theirs := exec.Command(program, "-F", name(tc.host, tc.port), "-f", file).Run() == nil
			lines, err := Read(file)
			if err != nil || len(lines.Keys) != 1 {
				t.Fatalf("%+v, %v", lines, err)
			}
			ours := len(lines.Of(tc.host, tc.port).Keys()) == 1
			if theirs != tc.want || ours != tc.want {
				t.Errorf("OpenSSH: %v, here: %v, want %v", theirs, ours, tc.want)
			}
		})
	}
}

// A file may have a byte order mark, CRLF line endings and comments in any encoding.
func TestSaved(t *testing.T) {
	file := filepath.Join(t.TempDir(), "known_hosts")
	if err := os.WriteFile(file, []byte("\ufeffa "+key+" M\xfcller\r\nb "+key+"\r\n\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	lines, err := Read(file)
	if err != nil || len(lines.Damaged) > 0 || len(lines.Of("a", 22).Keys()) != 1 || len(lines.Of("b", 22).Keys()) != 1 {
		t.Errorf("%+v, %v", lines, err)
	}
}

func FuzzRead(f *testing.F) {
	f.Add("a,!b* "+key+" comment\n@revoked * "+key+"\n|1|x|y "+key, "a")
	f.Fuzz(func(t *testing.T, text, host string) {
		var l Lines
		l.add("f", text)
		if len(l.Keys)+len(l.Damaged) > strings.Count(text, "\n")+1 {
			t.Fatalf("%d lines of %q", len(l.Keys)+len(l.Damaged), text)
		}
		for _, line := range l.Keys {
			l.Of(host, 22).Judge(line.Key) // must not panic
		}
	})
}
