// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sort"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/daemon/watcher"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// withWatches is a node and the watches of its configuration.
type withWatches struct {
	runningNode
	watches *watcher.Set
}

// Shutdown stops the watches before the node, so that they do not report errors.
func (n withWatches) Shutdown(ctx context.Context) error {
	n.watches.Close()
	return n.runningNode.Shutdown(ctx)
}

// setWatches starts the watches of a configuration, unless a Consul agent with the same files runs them.
func (n withWatches) setWatches(c *engineconfig.Config) error {
	watches, err := watchesOf(c)
	if err != nil {
		return err
	}
	if c.ConsulAgent.Running() {
		watches = nil
	}
	n.watches.Replace(watches)
	return nil
}

func watchesOf(c *engineconfig.Config) (all []watcher.Watch, err error) {
	for _, d := range c.Definitions.Watches {
		w, err := watcher.Parse(d.Block)
		if err != nil {
			return nil, d.Refuse(err)
		}
		all = append(all, w)
	}
	return all, nil
}

func scriptChecksOf(c *engineconfig.Config) node.ScriptChecks {
	switch {
	case c.ScriptChecks:
		return node.ScriptsAll
	case c.LocalScriptChecks:
		return node.ScriptsLocal
	}
	return node.ScriptsOff
}

func definitionsOf(c *engineconfig.Config) node.Definitions {
	return node.Definitions{
		Services: encodeBlocks(c.Definitions.Services), Checks: encodeBlocks(c.Definitions.Checks), NodeMeta: c.NodeMeta,
		CheckUpdateInterval: c.CheckUpdateInterval,
	}
}

func encodeBlocks(all []engineconfig.Definition) (texts []json.RawMessage) {
	for _, d := range all {
		text, _ := json.Marshal(d.Block) // the engine refuses an empty text
		texts = append(texts, text)
	}
	return texts
}

// dropInvalid removes the invalid services, checks, watches and node_meta from c, and returns why.
func dropInvalid(c *engineconfig.Config) (errs []error) {
	d, scripts := &c.Definitions, scriptChecksOf(c)
	if err := (node.Definitions{NodeMeta: c.NodeMeta}).Validate(scripts); err != nil {
		c.NodeMeta = nil
		errs = append(errs, &problem.Cause{What: "the configuration is refused", Why: err.Error(), Next: "Correct node_meta.", Field: "node_meta"})
	}
	// A definition's validity depends on the definitions before it. Search for the shortest invalid prefix of the list,
	// and drop its last definition.
	drop := func(list *[]engineconfig.Definition, with func([]json.RawMessage) node.Definitions) {
		for texts := encodeBlocks(*list); len(texts) > 0 && with(texts).Validate(scripts) != nil; {
			i := sort.Search(len(texts)-1, func(i int) bool { return with(texts[:i+1]).Validate(scripts) != nil })
			errs = append(errs, (*list)[i].Refuse(with(texts[:i+1]).Validate(scripts)))
			*list, texts = slices.Delete(*list, i, i+1), slices.Delete(texts, i, i+1)
		}
	}
	drop(&d.Services, func(texts []json.RawMessage) node.Definitions { return node.Definitions{Services: texts} })
	services := encodeBlocks(d.Services)
	drop(&d.Checks, func(texts []json.RawMessage) node.Definitions {
		return node.Definitions{Services: services, Checks: texts}
	})
	d.Watches = slices.DeleteFunc(d.Watches, func(w engineconfig.Definition) bool {
		_, err := watcher.Parse(w.Block)
		if err != nil {
			errs = append(errs, w.Refuse(err))
		}
		return err != nil
	})
	return errs
}

// reloadLocal applies the agent tokens and the definitions of next. If a definition is invalid, all stay as they are.
func reloadLocal(ctx context.Context, c, next *engineconfig.Config, n withWatches, log hclog.Logger) error {
	if c.Access.ACLs == next.Access.ACLs { // otherwise the tokens belong to settings that need a restart
		n.ReloadTokens(restrictionsOf(next).ACL)
	}
	err := n.SetDefinitions(ctx, definitionsOf(next))
	if err == nil {
		err = n.setWatches(next)
	}
	if err != nil {
		log.Error("reload: services, checks and watches are unchanged", "error", err)
		return fmt.Errorf("services, checks and watches are unchanged: %w", err)
	}
	return nil
}
