// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package image implements the resource holdfast_image: a Compute Engine image for the machines of a holdfast_cluster.
// It contains the agent, the engine and the results of the provisioning steps.
//
// The image's name is derived from the attributes that determine its content. A plan that changes the content therefore
// shows a new name, and an existing image with that name is the desired one. The other attributes (build machine,
// family and labels) do not affect the content, and never cause a replacement.
package image
