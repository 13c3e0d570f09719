// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package command

import (
	"cmp"
	"encoding/base64"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
)

// consulVariables maps Holdfast's environment variables to their equivalents in Consul's client.
var consulVariables = map[string]string{
	"HOLDFAST_CACERT":          "CONSUL_CACERT",
	"HOLDFAST_CLIENT_CERT":     "CONSUL_CLIENT_CERT",
	"HOLDFAST_CLIENT_KEY":      "CONSUL_CLIENT_KEY",
	"HOLDFAST_TLS_SERVER_NAME": "CONSUL_TLS_SERVER_NAME",
}

// useConsulVariables gives the environment variables of Consul's client precedence over Holdfast's.
func (env *Env) useConsulVariables() {
	own := env.Getenv
	env.Getenv = func(name string) string {
		if theirs := consulVariables[name]; theirs != "" {
			return cmp.Or(own(theirs), own(name))
		}
		if name != "HOLDFAST_HTTP_ADDR" {
			return own(name)
		}
		address := own("CONSUL_HTTP_ADDR")
		if secure, _ := strconv.ParseBool(own("CONSUL_HTTP_SSL")); secure && !strings.Contains(address, "://") {
			if address == "" {
				return defaultHTTPSAddr
			}
			return "https://" + address
		}
		return cmp.Or(address, own(name))
	}
}

// program returns the name that messages use for the program.
func (env *Env) program() string {
	if env.Profile.Has(profile.ConsulHints) {
		return profile.ConsulName
	}
	return "holdfast"
}

// quotedWord matches an argument that package shell has quoted.
const quotedWord = `[ =]'(?:'\\''|[^'\n])*'`

// mentionRE matches the program's name and the next word, unless the name is the end of a path or of another name. It also
// matches quoted strings and the quoted words of a shell, which may be data, so that their content is skipped: their last word
// is no command.
var mentionRE = lazyregexp.New(`"(?:[^"\\\n]|\\.)*"|` + quotedWord + "|(^|[\\s`(])holdfast ([a-z-]+)")

// Hint returns advice in which commands start with the program's name in the profile.
func (env *Env) Hint(text string) string {
	if !env.Profile.Has(profile.ConsulHints) {
		return text
	}
	return mentionRE.ReplaceAllStringFunc(text, func(mention string) string {
		name := lastWord(mention)
		// The host agent has no command in this profile, and texts name engine to contrast it with consul agent.
		if _, exists := env.commands[name]; !exists || name == "agent" || name == "engine" {
			return mention
		}
		return strings.Replace(mention, "holdfast", env.program(), 1)
	})
}

// variableRE matches the name of an environment variable, and the arguments of a command that may contain one as data.
var variableRE = lazyregexp.New(quotedWord + `|[\w/.-]*HOLDFAST_\w+`)

// hintWithVariables is Hint for a text whose only data are the arguments of commands. It also uses the profile's environment variables.
func (env *Env) hintWithVariables(text string) string {
	if !env.Profile.Has(profile.ConsulHints) {
		return text
	}
	names := []string{"HOLDFAST_HTTP_ADDR", "CONSUL_HTTP_ADDR", "HOLDFAST_HTTP_TOKEN", "CONSUL_HTTP_TOKEN"}
	for own, theirs := range consulVariables {
		names = append(names, own, theirs)
	}
	rename := strings.NewReplacer(names...)
	return variableRE.ReplaceAllStringFunc(env.Hint(text), func(word string) string {
		if !strings.HasPrefix(word, "HOLDFAST_") {
			return word
		}
		return rename.Replace(word)
	})
}

// consulToken holds the flags for the ACL token of requests. Every user of the machine can read a command line, so
// -token, which takes the secret itself, exists only when the binary runs as consul.
type consulToken struct{ token, tokenFile string }

func (c *consulToken) define(env *Env, flags *flag.FlagSet) {
	if !env.Profile.Has(profile.ConsulFlags) {
		flags.StringVar(&c.tokenFile, "token-file", "", "`file` with the ACL token. HOLDFAST_HTTP_TOKEN_FILE, or the token\nitself in HOLDFAST_HTTP_TOKEN")
		return
	}
	flags.StringVar(&c.token, "token", "", "`token` to send to the node, or to a proxy in front of it. CONSUL_HTTP_TOKEN")
	flags.StringVar(&c.tokenFile, "token-file", "", "`file` with the token. CONSUL_HTTP_TOKEN_FILE")
}

// header returns the authentication headers for every request. Consul's environment variables are read only when the
// binary runs as consul. The result may be nil if no token is set.
func (c *consulToken) header(env *Env) (http.Header, error) {
	if !env.Profile.Has(profile.ConsulVariables) {
		token, err := readToken("", cmp.Or(c.tokenFile, env.Getenv("HOLDFAST_HTTP_TOKEN_FILE")), env.Getenv("HOLDFAST_HTTP_TOKEN"))
		if token == "" || err != nil {
			return nil, err
		}
		return http.Header{"X-Consul-Token": {token}}, nil
	}
	if env.Getenv("CONSUL_CAPATH") != "" {
		return nil, Usage("CONSUL_CAPATH is not supported: set CONSUL_CACERT to the cluster's ca.crt")
	}
	file, variable := env.Getenv("CONSUL_HTTP_TOKEN_FILE"), env.Getenv("CONSUL_HTTP_TOKEN")
	if file == "" && variable == "" {
		file, variable = env.Getenv("HOLDFAST_HTTP_TOKEN_FILE"), env.Getenv("HOLDFAST_HTTP_TOKEN")
	}
	token, err := readToken(c.token, cmp.Or(c.tokenFile, file), variable)
	if err != nil {
		return nil, err
	}
	h := http.Header{}
	if token != "" {
		h.Set("X-Consul-Token", token)
	}
	if auth := env.Getenv("CONSUL_HTTP_AUTH"); auth != "" {
		h.Set("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(auth)))
	}
	return h, nil
}

// consulFlags adds the flags that most of Consul's commands have.
func consulFlags(env *Env, flags *flag.FlagSet) {
	if !env.Profile.Has(profile.ConsulFlags) {
		return
	}
	if flags.Lookup("json") != nil && flags.Lookup("format") == nil {
		formatFlag(flags)
	}
	if flags.Lookup("token") != nil && flags.Lookup("stale") == nil {
		flags.Bool("stale", false, "accepted for compatibility with Consul; this command still needs a leader")
	}
}

// Unsupported returns a command of Consul that Holdfast lacks. It fails with the reason, whatever its arguments are.
func Unsupported(why string) Command {
	return Command{Synopsis: "Not supported", Help: why + ".", unavailable: errors.New("this command of Consul is not supported: " + why)}
}

// formatFlag defines -format, Consul's flag for selecting JSON output, in terms of -json.
func formatFlag(flags *flag.FlagSet) {
	flags.Func("format", "output `format`: pretty or json", func(form string) error {
		if form != "pretty" && form != "json" {
			return errors.New("use pretty or json")
		}
		return flags.Set("json", strconv.FormatBool(form == "json"))
	})
}

// readToken returns the token from the first source that is set: given, file, or the environment variable's value.
func readToken(given, file, variable string) (string, error) {
	if given != "" || file == "" {
		return cmp.Or(given, variable), nil
	}
	b, err := textfile.Read(file, MaxTokenSize)
	if err != nil {
		return "", fmt.Errorf("read the token: %w", err)
	}
	return strings.TrimSpace(string(b)), nil
}

const MaxTokenSize = 4 << 10
