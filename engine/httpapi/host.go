// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import "net/http"

// Hoster is a Backend that can describe its machine.
type Hoster interface {
	// Host returns the response of /v1/agent/host. It does not access any disk.
	Host() Host
}

// Host describes a machine, with Consul's fields.
type Host struct {
	Memory struct {
		Total       uint64  `json:"total"`
		Available   uint64  `json:"available"`
		Used        uint64  `json:"used"`
		UsedPercent float64 `json:"usedPercent"`
		Free        uint64  `json:"free"`
	}
	CPU  []CPU
	Host struct {
		Hostname      string `json:"hostname"`
		Uptime        uint64 `json:"uptime"`   // seconds
		BootTime      uint64 `json:"bootTime"` // seconds since 1970
		OS            string `json:"os"`
		KernelVersion string `json:"kernelVersion"`
		KernelArch    string `json:"kernelArch"`
	}
	// Disk describes the disk of the node's first store.
	Disk struct {
		Path        string  `json:"path"`
		Total       uint64  `json:"total"`
		Free        uint64  `json:"free"`
		Used        uint64  `json:"used"`
		UsedPercent float64 `json:"usedPercent"`
	}
	CollectionTime int64 // nanoseconds since 1970
	Errors         []string
}

// CPU describes one CPU of a machine.
type CPU struct {
	CPU       uint    `json:"cpu"`
	VendorID  string  `json:"vendorId"`
	ModelName string  `json:"modelName"`
	Cores     uint    `json:"cores"`
	MHz       float64 `json:"mhz"`
}

func (h *handler) agentHost(w http.ResponseWriter, _ *http.Request, p *params) error {
	if h.hoster == nil {
		return &statusError{http.StatusNotImplemented, "this node does not provide host information"}
	}
	return writeJSON(w, h.hoster.Host(), p.pretty)
}
