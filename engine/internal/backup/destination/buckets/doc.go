// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package buckets tests the s3:// and gs:// destinations against servers that it starts on loopback: Versity's S3
// gateway and fsouza's Google Cloud Storage emulator. It is a separate module because they pull in hundreds of
// packages.
//
// No test queries a metadata service. Each uses a credentials file, and a local stub replaces the service.
package buckets
