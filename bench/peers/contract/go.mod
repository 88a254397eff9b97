module isogossip.test/bench/contract

go 1.27.0
