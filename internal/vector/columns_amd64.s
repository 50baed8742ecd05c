#include "textflag.h"

// The loops of columns.go, with AVX2 and FMA: four numbers at a time.

// 1.5 * 2^52, as an integer and as a float: an integer x from -2^51 to 2^51-1, added to
// its bits, makes it 1.5 * 2^52 + x.
DATA magic<>+0(SB)/8, $0x4338000000000000
GLOBL magic<>(SB), RODATA|NOPTR, $8

// What the bits of such a sum begin with.
DATA head<>+0(SB)/8, $0x4330000000000000
GLOBL head<>(SB), RODATA|NOPTR, $8

DATA one<>+0(SB)/8, $1
GLOBL one<>(SB), RODATA|NOPTR, $8

// y becomes y>>1 ^ -(y&1). Y15 holds ones, Y14 zeros; t is changed.
#define UNZIGZAG(y, t) \
	VPAND  Y15, y, t   \
	VPSRLQ $1, y, y    \
	VPSUBQ t, Y14, t   \
	VPXOR  t, y, y

// y, four numbers, becomes their sums from Y13 on, which becomes the last; t is changed.
#define PREFIX(y, t) \
	VPSLLDQ     $8, y, t       \
	VPADDQ      t, y, y        \
	VPERM2I128  $0x08, y, y, t \
	VPUNPCKHQDQ t, t, t        \
	VPADDQ      t, y, y        \
	VPERMQ      $0xff, y, t    \
	VPADDQ      Y13, y, y      \
	VPADDQ      t, Y13, Y13

// The integers x become the floats that they stand for, in q; x is changed. Y12 holds
// magic, Y11 head, Y7 collects the integers that are too large; Y10, Y9 and Y8 hold
// inverse, power and correction of the scaling.
#define SCALE(x, q) \
	VPADDQ       Y12, x, x  \
	VPXOR        Y11, x, q  \
	VPOR         q, Y7, Y7  \
	VSUBPD       Y12, x, x  \
	VMULPD       Y10, x, q  \
	VFNMADD231PD Y9, q, x   \
	VFMADD231PD  Y8, x, q

#define LOADSCALE \
	VPBROADCASTQ magic<>(SB), Y12 \
	VPBROADCASTQ head<>(SB), Y11  \
	VPXOR        Y7, Y7, Y7

// Sets R8 to 0 if all integers were small enough.
#define TOOLARGE \
	VPSRLQ       $52, Y7, Y7  \
	VEXTRACTI128 $1, Y7, X0   \
	VPOR         X0, X7, X7   \
	VPSRLDQ      $8, X7, X0   \
	VPOR         X0, X7, X7   \
	VMOVQ        X7, R8

// Sixteen numbers at SI become the sums of four each, from Y13 on, at DI.
#define FOURS \
	VPUNPCKLQDQ Y1, Y0, Y4        \
	VPUNPCKHQDQ Y1, Y0, Y5        \
	VPADDQ      Y5, Y4, Y4        \
	VPUNPCKLQDQ Y3, Y2, Y5        \
	VPUNPCKHQDQ Y3, Y2, Y6        \
	VPADDQ      Y6, Y5, Y5        \
	VPERM2I128  $0x20, Y5, Y4, Y0 \
	VPERM2I128  $0x31, Y5, Y4, Y1 \
	VPADDQ      Y1, Y0, Y0        \
	PREFIX(Y0, Y1)                \
	VMOVDQU     Y0, (DI)          \
	ADDQ        $128, SI          \
	ADDQ        $32, DI

// The beginning of both loops over deltas: see Deltas for what R9 points to.
#define LOADDELTAS \
	MOVQ         dst+0(FP), DI \
	MOVQ         u+8(FP), SI   \
	MOVQ         n+16(FP), CX  \
	MOVQ         d+24(FP), R9  \
	VPBROADCASTQ 0(R9), Y13    \
	VBROADCASTSD 16(R9), Y10   \
	VBROADCASTSD 24(R9), Y9    \
	VBROADCASTSD 32(R9), Y8    \
	LOADSCALE

// The rest of both, behind the label loop, where Y0 holds the next four residuals.
#define DELTAS \
	PREFIX(Y0, Y1)           \
	SCALE(Y0, Y1)            \
	VMOVUPD Y1, (DI)         \
	ADDQ    $32, SI          \
	ADDQ    $32, DI          \
	SUBQ    $4, CX           \
	JG      loop             \
	VMOVQ   X13, (R9)        \
	TOOLARGE                 \
	MOVQ    R8, large+32(FP) \
	VZEROUPPER               \
	RET

#define LOADFOURS \
	VMOVDQU (SI), Y0   \
	VMOVDQU 32(SI), Y1 \
	VMOVDQU 64(SI), Y2 \
	VMOVDQU 96(SI), Y3

// func foursOffset(x *int64, u *uint64, n int, sum int64) int64
TEXT ·foursOffset(SB), NOSPLIT, $0-40
	MOVQ         x+0(FP), DI
	MOVQ         u+8(FP), SI
	MOVQ         n+16(FP), CX
	VPBROADCASTQ sum+24(FP), Y13

loop:
	LOADFOURS
	FOURS
	SUBQ $4, CX
	JG   loop
	VMOVQ X13, AX
	MOVQ  AX, ret+32(FP)
	VZEROUPPER
	RET

// func foursZigzag(x *int64, u *uint64, n int, sum int64) int64
TEXT ·foursZigzag(SB), NOSPLIT, $0-40
	MOVQ         x+0(FP), DI
	MOVQ         u+8(FP), SI
	MOVQ         n+16(FP), CX
	VPBROADCASTQ sum+24(FP), Y13
	VPBROADCASTQ one<>(SB), Y15
	VPXOR        Y14, Y14, Y14

loop:
	LOADFOURS
	UNZIGZAG(Y0, Y4)
	UNZIGZAG(Y1, Y5)
	UNZIGZAG(Y2, Y6)
	UNZIGZAG(Y3, Y7)
	FOURS
	SUBQ $4, CX
	JG   loop
	VMOVQ X13, AX
	MOVQ  AX, ret+32(FP)
	VZEROUPPER
	RET

// func scaleFours(dst *float64, x *int64, n int, s *Scale) (large uint64)
TEXT ·scaleFours(SB), NOSPLIT, $0-40
	MOVQ         dst+0(FP), DI
	MOVQ         x+8(FP), SI
	MOVQ         n+16(FP), CX
	MOVQ         s+24(FP), AX
	VBROADCASTSD 0(AX), Y10
	VBROADCASTSD 8(AX), Y9
	VBROADCASTSD 16(AX), Y8
	LOADSCALE

loop:
	VMOVDQU      (SI), Y0
	SCALE(Y0, Y1)
	VMOVLPD      X1, (DI)
	VMOVHPD      X1, 32(DI)
	VEXTRACTF128 $1, Y1, X2
	VMOVLPD      X2, 64(DI)
	VMOVHPD      X2, 96(DI)
	ADDQ         $32, SI
	ADDQ         $128, DI
	SUBQ         $4, CX
	JG           loop
	TOOLARGE
	MOVQ         R8, large+32(FP)
	VZEROUPPER
	RET

// func deltaOffset(dst *float64, u *uint64, n int, d *Deltas) (large uint64)
TEXT ·deltaOffset(SB), NOSPLIT, $0-40
	LOADDELTAS
	VPBROADCASTQ 8(R9), Y15

loop:
	VPADDQ  (SI), Y15, Y0
	DELTAS

// func deltaZigzag(dst *float64, u *uint64, n int, d *Deltas) (large uint64)
TEXT ·deltaZigzag(SB), NOSPLIT, $0-40
	LOADDELTAS
	VPBROADCASTQ one<>(SB), Y15
	VPXOR        Y14, Y14, Y14

loop:
	VMOVDQU (SI), Y0
	UNZIGZAG(Y0, Y1)
	DELTAS

// The rest of a round of deltaOrdered, where Y0 holds the next four residuals.
#define ORDERED \
	PREFIX(Y0, Y1)       \
	VPCMPGTQ Y0, Y14, Y1 \
	VPSRLQ   $1, Y1, Y1  \
	VPXOR    Y1, Y0, Y0  \
	VMOVDQU  Y0, (DI)    \
	ADDQ     $32, SI     \
	ADDQ     $32, DI     \
	SUBQ     $4, CX

// func deltaOrdered(dst *float64, u *uint64, n int, d *Deltas, zigzag bool)
TEXT ·deltaOrdered(SB), NOSPLIT, $0-33
	MOVQ         dst+0(FP), DI
	MOVQ         u+8(FP), SI
	MOVQ         n+16(FP), CX
	MOVQ         d+24(FP), R9
	VPBROADCASTQ 0(R9), Y13
	VPBROADCASTQ 8(R9), Y12
	VPBROADCASTQ one<>(SB), Y15
	VPXOR        Y14, Y14, Y14
	CMPB         zigzag+32(FP), $0
	JNE          zigzags

offsets:
	VPADDQ (SI), Y12, Y0
	ORDERED
	JG     offsets
	JMP    done

zigzags:
	VMOVDQU (SI), Y0
	UNZIGZAG(Y0, Y1)
	ORDERED
	JG      zigzags

done:
	VMOVQ X13, (R9)
	VZEROUPPER
	RET
