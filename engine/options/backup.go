// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package options

import (
	"fmt"
	"net/netip"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"
)

// Backup is the backup block, which configures scheduled backups of all keys to a destination outside the engines'
// disks. An empty destination disables them. The block contains no secrets: credentials are stored on the nodes.
type Backup struct {
	// Destination is a URL: file:///DIRECTORY, gs://BUCKET/PREFIX or s3://BUCKET/PREFIX. The last two take
	// ?endpoint=URL, and s3:// also &region=REGION and &path_style=false.
	Destination string `json:"destination" tfsdk:"destination"`
	// Interval is the time between two backups, a Go duration.
	Interval string `json:"interval" tfsdk:"interval"`
	// The newest RetainCount archives are kept, as well as all that are younger than RetainAge.
	RetainCount int    `json:"retain_count" tfsdk:"retain_count"`
	RetainAge   string `json:"retain_age,omitempty" tfsdk:"retain_age"`
	// CredentialsFile is a file on each node: a service account's key for gs://, a shared credentials file for
	// s3://. Without one the machine's own service account is used, or the engine's environment.
	CredentialsFile string `json:"credentials_file,omitempty" tfsdk:"credentials_file"`
	// Recipients are the age public keys that archives are encrypted to, separated by spaces. Empty disables encryption.
	// It is not a slice, so that Backup stays comparable.
	Recipients string `json:"recipients,omitempty" tfsdk:"recipients"`
}

const (
	// DefaultBackupInterval is the default of Backup.Interval.
	DefaultBackupInterval = "1h"
	// DefaultRetainCount is the default of Backup.RetainCount.
	DefaultRetainCount = 30

	leastBackupInterval = time.Minute
)

// The kinds of a backup's destination.
const (
	File = "file"
	GS   = "gs"
	S3   = "s3"
)

// WithDefaults returns b with defaults for its unset fields.
func (b Backup) WithDefaults() Backup {
	setDefault(&b.Interval, DefaultBackupInterval)
	setDefault(&b.RetainCount, DefaultRetainCount)
	return b
}

// Every returns the parsed Interval, or 0 if it is invalid.
func (b Backup) Every() time.Duration {
	d, _ := time.ParseDuration(b.Interval)
	return d
}

// KeepFor returns the parsed RetainAge, or 0 if it is unset or invalid.
func (b Backup) KeepFor() time.Duration {
	d, _ := time.ParseDuration(b.RetainAge)
	return d
}

// Validate returns an error for the first invalid option, or nil. Call WithDefaults first.
func (b Backup) Validate() *Error {
	if _, e := ParseDestination(b.Destination); e != nil {
		return e
	}
	if b.Every() < leastBackupInterval {
		return refuse("backup.interval", b.Interval, "not a duration of at least one minute", "Use a duration such as 1h or 24h.")
	}
	if b.RetainCount < 1 {
		return refuse("backup.retain_count", b.RetainCount, "less than 1", "The newest backup is always kept: use 1 or more.")
	}
	if b.RetainAge != "" && b.KeepFor() <= 0 {
		return refuse("backup.retain_age", b.RetainAge, "not a positive duration", "Specify it in hours: 720h is 30 days.")
	}
	if f := b.CredentialsFile; f != "" && (!path.IsAbs(f) || path.Clean(f) != f) {
		return refuse("backup.credentials_file", f, "not an absolute, normalized path", "Specify the path of a file that exists on every node.")
	}
	keys := strings.Fields(b.Recipients)
	if b.Recipients != "" && (len(keys) == 0 || slices.ContainsFunc(keys, func(k string) bool { return !strings.HasPrefix(k, "age1") })) {
		return refuse("backup.recipients", "…", "not a list of age public keys", "Use the keys that `age-keygen -y` prints, which start with age1.") // the value is hidden, because it may be a secret key
	}
	return nil
}

// Destination is a parsed Backup.Destination.
type Destination struct {
	Kind string // File, GS or S3
	// Bucket is empty for files.
	Bucket string
	// Path is the directory, or the prefix of object names. A prefix is empty or ends in a slash.
	Path string
	// Endpoint is empty for the default endpoint of Amazon or Google. Region is optional, and only for S3.
	Endpoint, Region string
	// VirtualHosted puts the bucket into the host name of an S3 Endpoint, instead of into the path.
	VirtualHosted bool
}

// ParseDestination reads the URL of a destination.
func ParseDestination(s string) (Destination, *Error) {
	const next = "Use file:///DIRECTORY, gs://BUCKET/PREFIX or s3://BUCKET/PREFIX."
	shown := "…" // errors must not show a password from the URL
	no := func(why, next string) (Destination, *Error) {
		return Destination{}, refuse("backup.destination", shown, why, next)
	}
	u, err := url.Parse(s)
	if err != nil {
		return no("not a URL", next)
	}
	shown = (&url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path}).String()
	switch {
	case u.User != nil:
		return no("it contains credentials", "Keep them on the nodes: see credentials_file.")
	case !slices.Contains([]string{File, GS, S3}, u.Scheme), u.Fragment != "", u.Opaque != "":
		return no("not a supported destination", next)
	}
	d := Destination{Kind: u.Scheme, Bucket: u.Host}
	for name, values := range u.Query() {
		switch {
		case d.Kind != File && name == "endpoint" && len(values) == 1:
			d.Endpoint = values[0]
		case d.Kind == S3 && name == "region" && len(values) == 1:
			d.Region = values[0]
		case d.Kind == S3 && name == "path_style" && len(values) == 1:
			if values[0] != "true" && values[0] != "false" {
				return no("path_style is neither true nor false", "Use path_style=false if the service needs the bucket in the host name.")
			}
			d.VirtualHosted = values[0] == "false"
		default:
			return no(fmt.Sprintf("it has an unknown parameter %q", name), "The supported parameters are endpoint for gs:// and s3://, and region and path_style for s3://, each at most once.")
		}
	}
	if why := checkEndpoint(d.Endpoint); why != "" {
		return no(why, "Specify the endpoint as https://HOST:PORT.")
	}
	if u.Query().Has("path_style") && !strings.HasPrefix(d.Endpoint, "https:") { // BUCKET.localhost need not be a loopback address
		return no("it has path_style without an HTTPS endpoint", "Add endpoint=https://HOST, or omit path_style.")
	}
	if d.Kind == File {
		if d.Bucket != "" || path.Clean(u.Path) != strings.TrimSuffix(u.Path, "/") {
			return no("not an absolute, normalized path", "Use three slashes followed by the directory: file:///backup/orders.")
		}
		d.Path = path.Clean(u.Path)
		return d, nil
	}
	if d.Bucket == "" || u.Port() != "" {
		return no("it has no bucket name", next)
	}
	if d.Path = strings.Trim(u.Path, "/"); d.Path != "" {
		if path.Clean(d.Path) != d.Path {
			return no("its path is not normalized", next)
		}
		d.Path += "/"
	}
	return d, nil
}

// checkEndpoint returns the reason why an endpoint is unacceptable, or "". Plain HTTP is allowed only to a loopback
// address.
func checkEndpoint(s string) string {
	if s == "" {
		return ""
	}
	u, err := url.Parse(s)
	if err != nil || u.Host == "" || strings.Trim(u.Path, "/") != "" || u.User != nil || u.RawQuery != "" {
		return "its endpoint is not a server address"
	}
	ip, err := netip.ParseAddr(u.Hostname())
	local := err == nil && ip.IsLoopback() || u.Hostname() == "localhost"
	if u.Scheme != "https" && (u.Scheme != "http" || !local) {
		return "its endpoint does not use TLS"
	}
	return ""
}

// String returns the destination's URL without parameters.
func (d Destination) String() string {
	return fmt.Sprintf("%s://%s", d.Kind, path.Join(d.Bucket, d.Path))
}

// RestoreSource selects backups at a destination.
type RestoreSource struct {
	// Destination is in the form of Backup.Destination, and Kind is its scheme.
	Destination, Kind string
	// Prefix is what the names of the selected archives start with; empty for all.
	Prefix string
}

// IsRestoreSource reports whether a value of restore_from is a URL, as opposed to the path of a file.
func IsRestoreSource(s string) bool { return strings.Contains(s, "://") }

// ParseRestoreSource parses a destination, optionally followed by the name of an archive or by a prefix and "*".
func ParseRestoreSource(s string) (RestoreSource, *Error) {
	src := RestoreSource{Destination: s}
	if u, err := url.Parse(s); err == nil {
		if dir, name := path.Split(u.Path); strings.HasSuffix(name, ".snap") || strings.HasSuffix(name, ".snap.age") || strings.HasSuffix(name, "*") {
			u.Path, u.RawPath = dir, ""
			src.Destination, src.Prefix = u.String(), strings.TrimSuffix(name, "*")
		}
	}
	d, refused := ParseDestination(src.Destination)
	if refused != nil {
		return RestoreSource{}, refused
	}
	src.Kind = d.Kind
	return src, nil
}
