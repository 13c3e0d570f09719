// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package joinentry

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

// An option is one KEY=VALUE of a cloud entry.
type option struct {
	key, value string
	text       string // as it was written
	quoted     bool   // whether the value is in quotes
}

const (
	quotedText = `"(?:[^"\\]|\\.)*"`
	// A value without quotes may contain "=" only if it follows its own "=" directly. Otherwise "a= b=c" would be one option.
	valueText = `(\s*` + quotedText + `|[^\s"]\S*|\s+[^\s"=]+)`
)

var (
	// identifier matches the keys of options and the names of providers.
	identifier = lazyregexp.New(`^[\w-]+$`)
	optionText = lazyregexp.New(`^([\w-]+|` + quotedText + `)\s*=` + valueText + `(?:\s+|$)`)
)

// parseOptions splits an entry into options. As in Consul, a key or value may be in double quotes, with Go's escape sequences.
func parseOptions(entry string) ([]option, error) {
	var all []option
	for rest := strings.TrimSpace(entry); rest != ""; {
		next, length := firstOption(rest)
		if length == 0 {
			return nil, fmt.Errorf("option %d is not KEY=VALUE: separate the options with spaces, and put a value with spaces in double quotes", len(all)+1)
		}
		all = append(all, next)
		rest = rest[length:]
	}
	return all, nil
}

// firstOption returns the option at the start of text and the number of bytes that it takes, or 0 if it is malformed.
func firstOption(text string) (_ option, length int) {
	match := optionText.FindStringSubmatch(text)
	if match == nil {
		return option{}, 0
	}
	key, keyErr := unquote(match[1])
	written := strings.TrimSpace(match[2])
	value, valueErr := unquote(written)
	if keyErr != nil || valueErr != nil {
		return option{}, 0
	}
	if key == "provider" && !identifier.MatchString(value) {
		return option{}, 0
	}
	return option{key: key, value: value, text: strings.TrimSpace(match[0]), quoted: written != value}, len(match[0])
}

func unquote(text string) (string, error) {
	if strings.HasPrefix(text, `"`) {
		return strconv.Unquote(text)
	}
	return text, nil
}
