#include "textflag.h"

// The loops of rows.go, with AVX2: four numbers at a time.

// func addCompensated(sum, comp, row *float64, n int)
TEXT ·addCompensated(SB), NOSPLIT, $0-32
	MOVQ sum+0(FP), DI
	MOVQ comp+8(FP), DX
	MOVQ row+16(FP), SI
	MOVQ n+24(FP), CX

loop:
	VMOVUPD (DI), Y0      // old
	VMOVUPD (SI), Y1      // v
	VADDPD  Y1, Y0, Y2    // t = old + v
	VSUBPD  Y0, Y2, Y3    // part = t - old
	VSUBPD  Y3, Y2, Y4
	VSUBPD  Y4, Y0, Y0    // old - (t - part)
	VSUBPD  Y3, Y1, Y1    // v - part
	VADDPD  Y1, Y0, Y0
	VADDPD  (DX), Y0, Y0
	VMOVUPD Y0, (DX)
	VMOVUPD Y2, (DI)
	ADDQ    $32, DI
	ADDQ    $32, DX
	ADDQ    $32, SI
	SUBQ    $4, CX
	JG      loop
	VZEROUPPER
	RET

// func below(values *float64, n int, limit float64) int
TEXT ·below(SB), NOSPLIT, $0-32
	MOVQ         values+0(FP), SI
	MOVQ         n+8(FP), CX
	VBROADCASTSD limit+16(FP), Y3
	VPCMPEQD     Y2, Y2, Y2
	VPSRLQ       $1, Y2, Y2       // all but the sign
	XORQ         AX, AX

loop:
	VANDPD    (SI)(AX*8), Y2, Y0
	VANDPD    32(SI)(AX*8), Y2, Y1
	VCMPPD    $1, Y3, Y0, Y0       // less, and no NaN
	VCMPPD    $1, Y3, Y1, Y1
	VANDPD    Y1, Y0, Y0
	VMOVMSKPD Y0, DX
	CMPL      DX, $15
	JNE       done
	ADDQ      $8, AX
	CMPQ      AX, CX
	JLT       loop

done:
	MOVQ AX, ret+24(FP)
	VZEROUPPER
	RET

// func every(dst, values *float64, n, stride int)
TEXT ·every(SB), NOSPLIT, $0-32
	MOVQ dst+0(FP), DI
	MOVQ values+8(FP), SI
	MOVQ n+16(FP), CX
	MOVQ stride+24(FP), AX
	SHLQ $3, AX
	LEAQ (AX)(AX*2), DX

loop:
	VMOVSD  (SI), X0
	VMOVHPD (SI)(AX*1), X0, X0
	VMOVSD  (SI)(AX*2), X1
	VMOVHPD (SI)(DX*1), X1, X1
	VMOVUPD X0, (DI)
	VMOVUPD X1, 16(DI)
	LEAQ    (SI)(AX*4), SI
	ADDQ    $32, DI
	SUBQ    $4, CX
	JG      loop
	RET

// func progression(dst *int64, n int, four *[4]int64, step int64)
TEXT ·progression(SB), NOSPLIT, $0-32
	MOVQ         dst+0(FP), DI
	MOVQ         n+8(FP), CX
	MOVQ         four+16(FP), SI
	VPBROADCASTQ step+24(FP), Y2
	VMOVDQU      (SI), Y0
	VPADDQ       Y2, Y0, Y1
	VPADDQ       Y2, Y2, Y2

loop:
	VMOVDQU Y0, (DI)
	VMOVDQU Y1, 32(DI)
	VPADDQ  Y2, Y0, Y0
	VPADDQ  Y2, Y1, Y1
	ADDQ    $64, DI
	SUBQ    $8, CX
	JG      loop
	VZEROUPPER
	RET

// func equal(values *float64, n int, bits uint64) int
TEXT ·equal(SB), NOSPLIT, $0-32
	MOVQ         values+0(FP), SI
	MOVQ         n+8(FP), CX
	VPBROADCASTQ bits+16(FP), Y3
	VPXOR        Y2, Y2, Y2

loop:
	VPCMPEQQ     (SI), Y3, Y0
	VPSUBQ       Y0, Y2, Y2
	ADDQ         $32, SI
	SUBQ         $4, CX
	JG           loop
	VEXTRACTI128 $1, Y2, X0
	VPADDQ       X0, X2, X2
	VPSRLDQ      $8, X2, X0
	VPADDQ       X0, X2, X2
	VMOVQ        X2, AX
	MOVQ         AX, ret+24(FP)
	VZEROUPPER
	RET

// Takes in the four values of Y0. Floats without a sign ascend as their bits do. The sign
// bits of Y4 collect those outside of [0, Y3], and Y6 the bits of fractions.
#define SURVEY \
	VPSUBQ   Y0, Y3, Y1  \
	VPOR     Y0, Y1, Y1  \
	VPOR     Y1, Y4, Y4  \
	VROUNDPD $11, Y0, Y2 \
	VPXOR    Y0, Y2, Y2  \
	VPOR     Y2, Y6, Y6

// func survey(values *float64, n int) (outside, falls, fractions uint64)
TEXT ·survey(SB), NOSPLIT, $0-40
	MOVQ         values+0(FP), SI
	MOVQ         n+8(FP), CX
	LEAQ         -40(SI)(CX*8), DI       // the last five values
	MOVQ         $0x4340000000000000, AX // 2^53
	VMOVQ        AX, X3
	VPBROADCASTQ X3, Y3
	VPXOR        Y4, Y4, Y4
	VPXOR        Y5, Y5, Y5
	VPXOR        Y6, Y6, Y6
	VMOVDQU      (SI), Y0
	SURVEY

loop:
	VMOVDQU 8(SI), Y0
	VPSUBQ  (SI), Y0, Y1
	VPOR    Y1, Y5, Y5
	SURVEY
	CMPQ    SI, DI
	JEQ     done
	ADDQ    $32, SI
	CMPQ    SI, DI
	CMOVQHI DI, SI       // the last round may overlap the one before
	JMP     loop

done:
	VMOVMSKPD Y4, AX
	MOVQ      AX, outside+16(FP)
	VMOVMSKPD Y5, AX
	MOVQ      AX, falls+24(FP)
	XORQ      AX, AX
	VPTEST    Y6, Y6
	SETNE     AX
	MOVQ      AX, fractions+32(FP)
	VZEROUPPER
	RET
