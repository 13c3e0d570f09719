// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package blockdev

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/clouddisk"
)

// Compute Engine gives each attached disk a device name, for which the udev rules in Google's images create the link
// /dev/disk/by-id/google-NAME. If those rules are not installed, the name is read from the disk's identification data,
// as the rules would do:
//
//	SCSI             vendor Google, the vendor-specific designator of VPD page
//	                 0x83; udev reports it as ID_SERIAL_SHORT
//	NVMe, persistent model nvme_card-pd, JSON in the vendor-specific part of the
//	                 Identify Namespace data
//	NVMe, local SSD  model nvme_card, the namespace's number: local-nvme-ssd-0.
//	                 With one controller per SSD, model nvme_cardN: local-nvme-ssd-N
const (
	googleLink       = "/dev/disk/by-id/google-"
	googleVendor     = "Google"
	googlePersistent = "nvme_card-pd"
	googleLocal      = "nvme_card"
)

// LocalSSD reports whether the disk's model identifies it as a Compute Engine local SSD, which is blank after its
// machine has been stopped.
func (d *Device) LocalSSD() bool { return clouddisk.IsLocalSSD(d.Vendor, d.Model) }

// googleFacts are the inputs of googleName.
type googleFacts struct {
	byID                []string
	name, vendor, model string
	serialShort         string // udev's ID_SERIAL_SHORT
	designators         []byte // VPD page 0x83
}

// googleName returns the Compute Engine device name, or "" for partitions and other vendors' disks.
func googleName(f googleFacts) string {
	for _, l := range f.byID {
		if name, ok := strings.CutPrefix(l, googleLink); ok {
			return name
		}
	}
	switch {
	case f.vendor == googleVendor && f.serialShort != "":
		return f.serialShort
	case f.vendor == googleVendor:
		return vendorDesignator(f.designators)
	case f.model == googlePersistent:
		return "" // requires a query of the disk; see scan.queryDisks
	case strings.HasPrefix(f.name, "nvme") && strings.HasPrefix(f.model, googleLocal):
		_, number, ok := strings.Cut(strings.TrimPrefix(f.name, "nvme"), "n")
		controller, wrong := strconv.ParseUint("0"+strings.TrimPrefix(f.model, googleLocal), 10, 16)
		if n, err := strconv.Atoi(number); ok && err == nil && wrong == nil && n > 0 {
			return "local-nvme-ssd-" + strconv.Itoa(int(controller)+n-1)
		}
	}
	return ""
}

// vendorDesignator returns the vendor-specific designator in a VPD page 0x83:
//
//	0     1     2  3     4      5      6  7       8
//	type  0x83  length   coding kind   0  length  bytes …   and so on
//
// Bits 4 and 5 of kind are the association (0 for the disk itself), and the low four bits are the designator type (0
// for vendor-specific).
func vendorDesignator(page []byte) string {
	if len(page) < 4 || page[1] != 0x83 {
		return ""
	}
	rest := page[4:]
	rest = rest[:min(len(rest), int(binary.BigEndian.Uint16(page[2:])))]
	for len(rest) >= 4 {
		n := int(rest[3])
		if len(rest) < 4+n {
			return ""
		}
		if rest[1]&0x3f == 0 {
			return sanitizeName(rest[4 : 4+n])
		}
		rest = rest[4+n:]
	}
	return ""
}

// identificationBytes is the size of the NVMe Identify Namespace data. Its vendor-specific part starts at offset
// identificationVendor.
const (
	identificationBytes  = 4096
	identificationVendor = 384
)

// namespaceName extracts the device name from Identify Namespace data, which contains NUL-terminated JSON such as
// {"device_name":"data-1","disk_type":"PERSISTENT"}.
func namespaceName(b []byte) string {
	if len(b) < identificationBytes {
		return ""
	}
	text, _, _ := bytes.Cut(b[identificationVendor:], []byte{0})
	var said struct {
		DeviceName string `json:"device_name"`
	}
	if json.Unmarshal(text, &said) != nil {
		return ""
	}
	return sanitizeName([]byte(said.DeviceName))
}

// sanitizeName returns b without padding, or "" if it contains a slash, a space, a control character or non-ASCII text.
func sanitizeName(b []byte) string {
	s := strings.TrimSpace(strings.TrimRight(string(b), "\x00"))
	if strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r == '/' || r >= 0x7f }) {
		return ""
	}
	return s
}

// adminCommand is the kernel's struct nvme_admin_cmd.
type adminCommand struct {
	opcode, flags      uint8
	_                  uint16
	namespace          uint32
	_, _               uint32
	_                  uint64
	address            uint64
	_, length          uint32
	_                  [6]uint32 // command dwords 10 to 15
	timeoutMS, _result uint32
}

const (
	nvmeNamespaceID = 0x4e40     // NVME_IOCTL_ID
	nvmeAdmin       = 0xc0484e41 // NVME_IOCTL_ADMIN_CMD
	nvmeIdentify    = 0x06       // identifies a namespace if dword 10 is 0
)

// identify sends the read-only Identify Namespace command to an NVMe device and returns the data.
func identify(ctx context.Context, path string) ([]byte, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	id, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), nvmeNamespaceID, 0)
	if errno != 0 {
		return nil, fmt.Errorf("namespace of %s: %w", path, errno)
	}
	b := make([]byte, identificationBytes)
	c := adminCommand{
		opcode: nvmeIdentify, namespace: uint32(id), length: identificationBytes,
		address: uint64(uintptr(unsafe.Pointer(&b[0]))), timeoutMS: uint32(AskTimeout.Milliseconds()),
	}
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), nvmeAdmin, uintptr(unsafe.Pointer(&c))); errno != 0 {
		return nil, fmt.Errorf("identifying %s: %w", path, errno)
	}
	return b, nil
}
