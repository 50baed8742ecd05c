#include "textflag.h"

// The loops of moments.go, with AVX2 and FMA.

// 1.5 * 2^52, as in columns_amd64.s.
DATA magic3<>+0(SB)/8, $0x4338000000000000
GLOBL magic3<>(SB), RODATA|NOPTR, $8

// 1/1000, rounded, and what that lacks. The product of an integer with both is off by 2^-104
// of it before it is rounded. No thousandth of an integer below 2^53 is that close to the
// middle of two floats, so it is rounded as the quotient is.
DATA milli<>+0(SB)/8, $0x3f50624dd2f1a9fc
GLOBL milli<>(SB), RODATA|NOPTR, $8
DATA milliRest<>+0(SB)/8, $0xbbd89374bc6a7efa
GLOBL milliRest<>(SB), RODATA|NOPTR, $8

DATA one<>+0(SB)/8, $0x3ff0000000000000
GLOBL one<>(SB), RODATA|NOPTR, $8

// Sets next to sum + v, and adds the error of that to comp. v, t and u are changed.
#define COMPENSATED(v, sum, next, comp, t, u) \
	VADDPD v, sum, next \
	VSUBPD sum, next, t \
	VSUBPD t, next, u   \
	VSUBPD t, v, v      \
	VSUBPD u, sum, u    \
	VADDPD v, u, u      \
	VADDPD u, comp, comp

// func seconds(dst *float64, times *int64, n int, origin int64)
TEXT ·seconds(SB), NOSPLIT, $0-32
	MOVQ         dst+0(FP), DI
	MOVQ         times+8(FP), SI
	MOVQ         n+16(FP), CX
	MOVQ         origin+24(FP), AX
	VMOVQ        AX, X11
	VPBROADCASTQ X11, Y11
	VPBROADCASTQ magic3<>(SB), Y10
	VPSUBQ       Y11, Y10, Y11
	VBROADCASTSD milli<>(SB), Y9
	VBROADCASTSD milliRest<>(SB), Y8
	XORQ         AX, AX

loop:
	VPADDQ      (SI)(AX*8), Y11, Y0
	VSUBPD      Y10, Y0, Y0
	VMULPD      Y8, Y0, Y1
	VFMADD231PD Y9, Y0, Y1
	VMOVUPD     Y1, (DI)(AX*8)
	ADDQ        $4, AX
	CMPQ        AX, CX
	JLT         loop
	VZEROUPPER
	RET

// func products(sums *[4]float64, x, y *[4][]float64, n int)
TEXT ·products(SB), NOSPLIT, $0-32
	MOVQ   x+8(FP), AX
	MOVQ   0(AX), R8
	MOVQ   24(AX), R9
	MOVQ   48(AX), R10
	MOVQ   72(AX), R11
	MOVQ   y+16(FP), AX
	MOVQ   0(AX), R12
	MOVQ   24(AX), R13
	MOVQ   48(AX), SI
	MOVQ   72(AX), DI
	MOVQ   n+24(FP), CX
	XORQ   AX, AX
	VXORPD Y12, Y12, Y12 // the sums
	VXORPD Y14, Y14, Y14 // their compensations

loop:
	// Four products of each sum become one product of all sums, four times.
	VMOVUPD    (R8)(AX*8), Y0
	VMOVUPD    (R9)(AX*8), Y1
	VMOVUPD    (R10)(AX*8), Y2
	VMOVUPD    (R11)(AX*8), Y3
	VMULPD     (R12)(AX*8), Y0, Y0
	VMULPD     (R13)(AX*8), Y1, Y1
	VMULPD     (SI)(AX*8), Y2, Y2
	VMULPD     (DI)(AX*8), Y3, Y3
	VUNPCKLPD  Y1, Y0, Y4
	VUNPCKHPD  Y1, Y0, Y5
	VUNPCKLPD  Y3, Y2, Y6
	VUNPCKHPD  Y3, Y2, Y7
	VPERM2F128 $0x20, Y6, Y4, Y0
	VPERM2F128 $0x20, Y7, Y5, Y1
	VPERM2F128 $0x31, Y6, Y4, Y2
	VPERM2F128 $0x31, Y7, Y5, Y3
	COMPENSATED(Y0, Y12, Y13, Y14, Y4, Y5)
	COMPENSATED(Y1, Y13, Y12, Y14, Y4, Y5)
	COMPENSATED(Y2, Y12, Y13, Y14, Y4, Y5)
	COMPENSATED(Y3, Y13, Y12, Y14, Y4, Y5)
	ADDQ       $4, AX
	CMPQ       AX, CX
	JLT        loop
	VADDPD     Y14, Y12, Y12
	MOVQ       sums+0(FP), AX
	VMOVUPD    Y12, (AX)
	VZEROUPPER
	RET

// func totals(t *Totals, windows *[4][]float64, n int)
TEXT ·totals(SB), NOSPLIT, $0-24
	MOVQ   windows+8(FP), AX
	MOVQ   0(AX), R8
	MOVQ   24(AX), R9
	MOVQ   48(AX), R10
	MOVQ   72(AX), R11
	MOVQ   n+16(FP), CX
	XORQ   AX, AX
	VXORPD Y12, Y12, Y12 // the sums
	VXORPD Y14, Y14, Y14 // their compensations

loop:
	// Two values of each window become one value of all windows, twice.
	VMOVUPD     (R8)(AX*8), X2
	VMOVUPD     (R9)(AX*8), X3
	VINSERTF128 $1, (R10)(AX*8), Y2, Y2
	VINSERTF128 $1, (R11)(AX*8), Y3, Y3
	VUNPCKLPD   Y3, Y2, Y0
	VUNPCKHPD   Y3, Y2, Y1
	COMPENSATED(Y0, Y12, Y13, Y14, Y4, Y5)
	COMPENSATED(Y1, Y13, Y12, Y14, Y4, Y5)
	ADDQ        $2, AX
	CMPQ        AX, CX
	JLT         loop
	MOVQ        t+0(FP), AX
	VMOVUPD     Y12, (AX)
	VMOVUPD     Y14, 32(AX)
	VZEROUPPER
	RET

// Sets v to the values of four lanes; at is the lanes' place in an array.
#define LOAD(at, v, vx) \
	MOVQ        (at+0)(BX), R8      \
	MOVQ        (at+8)(BX), R9      \
	MOVQ        (at+16)(BX), R10    \
	MOVQ        (at+24)(BX), R11    \
	VMOVSD      (SI)(R8*8), vx      \
	VMOVHPD     (SI)(R9*8), vx, vx  \
	VMOVSD      (SI)(R10*8), X1     \
	VMOVHPD     (SI)(R11*8), X1, X1 \
	VINSERTF128 $1, X1, v, v

// Takes the next value of four lanes, whose means are in m. Y13 is how many values that makes.
#define WELFORD(at, m) \
	LOAD(at, Y0, X0)                    \
	VSUBPD  m, Y0, Y1                   \
	VDIVPD  Y13, Y1, Y2                 \
	VMOVUPD (at+0)(DI), Y3              \
	VMOVUPD (at+128)(DI), Y5            \
	COMPENSATED(Y2, Y3, Y4, Y5, Y6, Y7) \
	VMOVUPD Y4, (at+0)(DI)              \
	VMOVUPD Y5, (at+128)(DI)            \
	VADDPD  Y5, Y4, m                   \
	VSUBPD  m, Y0, Y0                   \
	VMULPD  Y0, Y1, Y2                  \
	VMOVUPD (at+256)(DI), Y3            \
	VMOVUPD (at+384)(DI), Y5            \
	COMPENSATED(Y2, Y3, Y4, Y5, Y6, Y7) \
	VMOVUPD Y4, (at+256)(DI)            \
	VMOVUPD Y5, (at+384)(DI)

// func welford(s *Spreads, values *float64, starts *[Lanes]int, n int)
TEXT ·welford(SB), 0, $544-32
	// The spreads lie aligned in the frame: a load waits long for a store that spans two cache lines.
	LEAQ   31(SP), DI
	ANDQ   $-32, DI
	VXORPD Y13, Y13, Y13
	MOVQ   $480, AX

zero:
	VMOVUPD Y13, (DI)(AX*1)
	SUBQ    $32, AX
	JGE     zero

	MOVQ         values+8(FP), SI
	MOVQ         starts+16(FP), BX
	MOVQ         n+24(FP), CX
	VBROADCASTSD one<>(SB), Y14
	VXORPD       Y8, Y8, Y8
	VXORPD       Y9, Y9, Y9
	VXORPD       Y10, Y10, Y10
	VXORPD       Y11, Y11, Y11

loop:
	VADDPD Y14, Y13, Y13
	WELFORD(0, Y8)
	WELFORD(32, Y9)
	WELFORD(64, Y10)
	WELFORD(96, Y11)
	ADDQ   $8, SI
	DECQ   CX
	JG     loop
	MOVQ   s+0(FP), SI
	MOVQ   $480, AX

copy:
	VMOVUPD (DI)(AX*1), Y0
	VMOVUPD Y0, (SI)(AX*1)
	SUBQ    $32, AX
	JGE     copy
	VZEROUPPER
	RET
