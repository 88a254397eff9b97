package main

// The codecs and compressors of the library.

import (
	"github.com/paularlott/gossip/codec"
	"github.com/paularlott/gossip/codec/hashicorp"
	"github.com/paularlott/gossip/codec/shamaton"
	"github.com/paularlott/gossip/codec/vmihailenco"
	"github.com/paularlott/gossip/compression"
	"github.com/paularlott/gossip/compression/snappy"
)

var codecs = map[string]func() codec.Serializer{
	"msgpack":     func() codec.Serializer { return shamaton.New() },
	"vmihailenco": func() codec.Serializer { return vmihailenco.New() },
	"msgpack-raw": func() codec.Serializer { return hashicorp.New() },
	"json":        func() codec.Serializer { return codec.NewJSONCodec() },
}

var compressors = map[string]func() compression.Compressor{
	"snappy": func() compression.Compressor { return snappy.New() },
}
