import "bitwise"

sand = bitwise.sand
sor = bitwise.sor
sxor = bitwise.sxor
snot = bitwise.snot
sclear = bitwise.sclear
slshift = bitwise.slshift
srshift = bitwise.srshift
uand = bitwise.uand
uor = bitwise.uor
uxor = bitwise.uxor
unot = bitwise.unot
uclear = bitwise.uclear
ulshift = bitwise.ulshift
urshift = bitwise.urshift
