module isogossip.test/bench/gossip

go 1.27.0

require (
	github.com/paularlott/gossip v0.34.0
	isogossip.test/bench/contract v0.0.0
)

require (
	github.com/google/uuid v1.6.0 // indirect
	github.com/hashicorp/go-msgpack/v2 v2.1.5 // indirect
	github.com/klauspost/compress v1.21.0 // indirect
	github.com/paularlott/logger v0.4.0 // indirect
	github.com/shamaton/msgpack/v3 v3.2.6 // indirect
	github.com/vmihailenco/msgpack/v5 v5.4.1 // indirect
	github.com/vmihailenco/tagparser/v2 v2.0.0 // indirect
)

replace isogossip.test/bench/contract => ../contract
