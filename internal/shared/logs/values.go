// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package logs

import (
	"fmt"
	"maps"
	"net"
	"net/textproto"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/bytesize"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
)

// scalar returns a reader for a single value. On failure, parse returns the reason and a remedy.
func scalar(parse func(value string) (why, next string)) valueReader {
	return func(at string, n textfile.Value) error {
		value, ok := n.Is.(string)
		if !ok {
			return wrong(n, at, "not a single value", "Put the value after the colon.")
		}
		if why, next := parse(value); why != "" {
			return wrong(n, at, why, next)
		}
		return nil
	}
}

func word(field *string) valueReader {
	return scalar(func(v string) (string, string) {
		if v == "" || strings.ContainsAny(v, " \t\n\x00") {
			return "empty, or contains spaces", "Use a value without spaces."
		}
		*field = v
		return "", ""
	})
}

func oneOf(field *string, choices ...string) valueReader {
	return scalar(func(v string) (string, string) {
		i := slices.IndexFunc(choices, func(c string) bool { return strings.EqualFold(c, v) })
		if i < 0 {
			return "unknown value", "Use one of " + strings.Join(choices, ", ") + "."
		}
		*field = choices[i]
		return "", ""
	})
}

func format(field *Format) valueReader { return oneOf((*string)(field), string(Text), string(JSON)) }

var filters = map[string]hclog.Level{
	"TRACE": hclog.Trace, "DEBUG": hclog.Debug, "INFO": hclog.Info, "WARN": hclog.Warn, "WARNING": hclog.Warn, "ERROR": hclog.Error, "NONE": hclog.Off,
}

func filter(field *hclog.Level) valueReader {
	return scalar(func(v string) (string, string) {
		l, ok := filters[strings.ToUpper(v)]
		if !ok {
			return "not a level", "Use one of TRACE, DEBUG, INFO, WARNING, ERROR, or NONE to log nothing."
		}
		*field = l
		return "", ""
	})
}

// channels reads all or audit, which may be the only element of a list.
func channels(auditOnly *bool) valueReader {
	return func(at string, n textfile.Value) error {
		if list, _ := n.Is.(textfile.List); len(list) == 1 {
			n = list[0]
		}
		*auditOnly = strings.EqualFold(string(n.Raw), auditChannel)
		if *auditOnly || strings.EqualFold(string(n.Raw), "all") {
			return nil
		}
		return wrong(n, at, "unknown channel", "Use all or audit; filter selects by level.")
	}
}

func boolean(field *bool) valueReader {
	return scalar(func(v string) (string, string) {
		switch strings.ToLower(v) {
		case "true":
			*field = true
		case "false":
			*field = false
		default:
			return "neither true nor false", "Use true or false."
		}
		return "", ""
	})
}

// size reads a size in bytes, which must not be below least.
func size(field *int64, least int64) valueReader {
	return scalar(func(v string) (string, string) {
		n, err := bytesize.Parse(v)
		switch {
		case err != nil:
			return "not a size", "Use a number and a unit, such as 256KiB, 10MiB or 1GiB."
		case n < least:
			return "not positive", "Use a number and a unit, such as 256KiB, 10MiB or 1GiB."
		}
		*field = n
		return "", ""
	})
}

func duration(field *time.Duration) valueReader {
	return scalar(func(v string) (string, string) {
		d, err := time.ParseDuration(v)
		switch {
		case err != nil:
			return "not a duration", "Use a number and a unit, such as 500ms, 1s or 5m."
		case d <= 0:
			return "not positive", "Use a number and a unit, such as 500ms, 1s or 5m."
		}
		*field = d
		return "", ""
	})
}

// buffering reads NONE, or a mapping that overrides the inherited values.
func buffering(field *Buffering, fallback Buffering) valueReader {
	return func(at string, n textfile.Value) error {
		if strings.EqualFold(string(n.Raw), "NONE") {
			*field = unbuffered
			return nil
		}
		b := *field
		if b == unbuffered {
			b = fallback
		}
		err := mapping(at, n, keys{
			"max-staleness":      duration(&b.MaxStaleness),
			"flush-trigger-size": size(&b.FlushTriggerSize, 1),
			"max-buffer-size":    size(&b.MaxBufferSize, 1),
		})
		if err == nil && b.FlushTriggerSize > b.MaxBufferSize {
			err = wrong(n, at, fmt.Sprintf("flush-trigger-size (%d bytes) is above max-buffer-size (%d bytes)", b.FlushTriggerSize, b.MaxBufferSize),
				"Use a buffer that is larger than the flush trigger size.")
		}
		*field = b
		return err
	}
}

func directory(field *string, base string) valueReader {
	return scalar(func(v string) (string, string) {
		switch {
		case v == "" || strings.ContainsRune(v, 0):
			return "not a directory", "Use . for the directory of the file."
		case strings.HasPrefix(v, "~"):
			return "~ is expanded only by a shell", "Use an absolute path."
		}
		if !filepath.IsAbs(v) {
			v = filepath.Join(base, v)
		}
		*field = filepath.Clean(v)
		return "", ""
	})
}

func permissions(field *os.FileMode) valueReader {
	return scalar(func(v string) (string, string) {
		m, err := strconv.ParseUint(v, 8, 32)
		if err != nil || m&^0o666 != 0 || m&0o600 != 0o600 {
			return "not valid permissions for a log file", "Use three octal digits, with 6 for the owner and no execute bits, such as 600, 640 or 644."
		}
		*field = os.FileMode(m)
		return "", ""
	})
}

// headers reads HTTP headers. Errors never include a value, because it may be a secret.
func headers(field *map[string]string) valueReader {
	return func(at string, n textfile.Value) error {
		all, err := pairs(at, n)
		if err != nil {
			return err
		}
		h := maps.Clone(*field)
		if h == nil {
			h = map[string]string{}
		}
		for _, p := range all {
			name := textproto.CanonicalMIMEHeaderKey(p.Key)
			if p.Value.Raw == nil || name == "" || strings.ContainsAny(name, " \t\r\n:") || strings.ContainsAny(string(p.Value.Raw), "\r\n\x00") {
				return wrongKey(p, at, "not an HTTP header", "Use NAME: VALUE, one per line.")
			}
			h[name] = string(p.Value.Raw)
		}
		*field = h
		return nil
	}
}

// facilities are RFC 5424's, by the names of syslog(3).
var facilities = map[string]int{
	"kern": 0, "user": 1, "mail": 2, "daemon": 3, "auth": 4, "syslog": 5, "lpr": 6, "news": 7, "uucp": 8, "cron": 9, "authpriv": 10, "ftp": 11,
	"local0": 16, "local1": 17, "local2": 18, "local3": 19, "local4": 20, "local5": 21, "local6": 22, "local7": 23,
}

func facility(field *int) valueReader {
	return scalar(func(v string) (string, string) {
		f, ok := facilities[strings.ToLower(v)]
		if !ok {
			return "not a facility", "Use one of " + strings.Join(slices.Sorted(maps.Keys(facilities)), ", ") + "."
		}
		*field = f
		return "", ""
	})
}

func hostPort(at string, n textfile.Value, address string) error {
	host, port, err := net.SplitHostPort(address)
	if err == nil && host != "" {
		if p, perr := strconv.Atoi(port); perr == nil && p > 0 && p < 1<<16 {
			return nil
		}
	}
	return wrong(textfile.Value{Line: n.Line}, at, fmt.Sprintf("address %q is not host:port", address), "Use address: host:port.")
}

// serverURL returns why address is not a valid HTTP URL, or "" if it is valid. The text never includes a password.
func serverURL(address string) string {
	u, err := url.Parse(address)
	switch {
	case address == "":
		return "address is missing"
	case err != nil:
		return "address is not a URL"
	case u.Scheme != "http" && u.Scheme != "https" || u.Host == "":
		return fmt.Sprintf("address %q is not the URL of an HTTP server", u.Redacted())
	}
	return ""
}
