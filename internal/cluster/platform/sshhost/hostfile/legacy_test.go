// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package hostfile

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/crypto/ssh"
)

// written returns a line that OpenSSH's ssh-keygen wrote. Package ssh cannot create these keys and certificates.
func written(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", name+".pub"))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func writtenCertificate(t *testing.T, name string) *ssh.Certificate {
	t.Helper()
	key, _, _, _, err := ssh.ParseAuthorizedKey([]byte(written(t, name+"-cert")))
	if err != nil {
		t.Fatal(err)
	}
	return key.(*ssh.Certificate)
}

func TestCertificateWithoutPrincipals(t *testing.T) {
	var lines Lines
	lines.add("known_hosts", "@cert-authority *.example "+written(t, "ca"))
	altered := writtenCertificate(t, "any")
	altered.Serial++
	stripped := writtenCertificate(t, "other")
	stripped.ValidPrincipals = nil
	for name, tc := range map[string]struct {
		host        string
		certificate *ssh.Certificate
		want        Verdict
	}{
		"a host of the authority": {"a.example", writtenCertificate(t, "any"), Known},
		"another host":            {"a.invalid", writtenCertificate(t, "any"), New},
		"expired":                 {"a.example", writtenCertificate(t, "expired"), New},
		"not valid yet":           {"a.example", writtenCertificate(t, "early"), New},
		"a user's":                {"a.example", writtenCertificate(t, "user"), New},
		"a critical option":       {"a.example", writtenCertificate(t, "option"), New},
		"altered":                 {"a.example", altered, New},
		"another principal":       {"a.example", writtenCertificate(t, "other"), New},
		"its principal removed":   {"a.example", stripped, New},
	} {
		if got, _ := lines.Of(tc.host, standardPort).Judge(tc.certificate); got != tc.want {
			t.Errorf("%s: the verdict is %d, want %d", name, got, tc.want)
		}
	}
}

// A machine that is listed only with a DSA key must not be trusted on first use.
func TestMachineWithDSAKeyIsNotNew(t *testing.T) {
	var lines Lines
	lines.add("known_hosts", "a "+written(t, "dsa"))
	got, _ := lines.Of("a", standardPort).Judge(writtenCertificate(t, "any").Key)
	if got != Changed || len(lines.Damaged) > 0 {
		t.Errorf("the verdict is %d, and the damaged lines are %v", got, lines.Damaged)
	}
}
